"""report_pytest.py TEST...: runs these files or tests of pytest, and prints the same lines as report.py."""

import os
import sys

import pytest

OUTPUT = os.dup(1)


def say(text):
    os.write(OUTPUT, f"\n{text}\n".encode(errors="replace"))


class Plugin:
    def pytest_runtest_logstart(self, nodeid):
        self.problems = []
        say(f"@ start {nodeid}")

    def pytest_runtest_logreport(self, report):
        if not report.passed:
            self.problems.append(report)
            say(report.longreprtext)

    def pytest_runtest_logfinish(self, nodeid):
        failed = any(report.failed for report in self.problems)
        say(f"@ {'fail' if failed else 'skip' if self.problems else 'pass'} {nodeid}")


if __name__ == "__main__":
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    # The empty configuration replaces that of any project above the suite.
    options = ["--config-file=/dev/null", "--rootdir=.", "--capture=no", "--tb=short", "--assert=plain", "-qq"]
    pytest.main([*options, "-p", "no:cacheprovider", *sys.argv[1:]], plugins=[Plugin()])
    # A thread that a failed test has left behind would keep the interpreter alive.
    os._exit(0)
