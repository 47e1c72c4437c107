"""report.py NAME...: runs these modules or tests of unittest, and prints a line before and after each test."""

import os
import sys
import unittest


def say(word, test):
    # Some tests replace sys.stdout.
    os.write(OUTPUT, f"\n@ {word} {test.id()}\n".encode())


class Result(unittest.TestResult):
    def counts(self):
        return len(self.errors) + len(self.failures) + len(self.unexpectedSuccesses), len(self.skipped)

    def startTest(self, test):
        super().startTest(test)
        self.before = self.counts()
        say("start", test)

    def stopTest(self, test):
        failed, skipped = (now > before for now, before in zip(self.counts(), self.before))
        for problem, details in self.errors + self.failures + self.skipped:
            if problem.id().startswith(test.id()):
                os.write(OUTPUT, details.encode(errors="replace"))
        say("fail" if failed else "skip" if skipped else "pass", test)


if __name__ == "__main__":
    OUTPUT = os.dup(1)
    unittest.defaultTestLoader.loadTestsFromNames(sys.argv[1:]).run(Result())
    # A thread that a failed test has left behind would keep the interpreter alive.
    os._exit(0)
