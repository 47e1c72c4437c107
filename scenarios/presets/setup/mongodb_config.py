"""Writes /mongod.conf from the files that the arguments name. A later file overrides the options of an earlier one.

MongoDB reads only one file, and refuses an option that it has twice. An option whose value is `null` is removed. If the
environment has a `DB_PASSWORD`, the members require a login, also of each other.
"""

import os
import re
import sys

# A line such as `  dbPath: /data`. The value includes its leading space, and is empty for the heading of a section.
OPTION = re.compile(r"(?P<indent> *)(?P<name>[\w.]+) *:(?P<value>(?:\s.*)?)")
PARAMETER = "setParameter."


def read(path):
    """The options of a file in the block style of YAML, by their full names, such as `storage.dbPath`."""
    with open(path) as file:
        lines = [line.rstrip() for line in file if line.strip() and not line.lstrip().startswith(("#", "---"))]

    options = {}
    name_parts = {}  # The parts of the current full name by their indentation, such as {0: "storage", 2: "dbPath"}.
    name = None
    for line in lines:
        option = OPTION.fullmatch(line)
        if option:
            # A line ends all sections that are indented at least as far.
            indent = len(option["indent"])
            name_parts = {outer: part for outer, part in name_parts.items() if outer < indent}
            name_parts[indent] = option["name"]
            name = ".".join(name_parts.values())
            is_comment = option["value"].lstrip().startswith("#")
            options[name] = "" if is_comment else option["value"]
        elif name:
            # The value continues, for example as a list.
            options[name] += f"\n  {line}"
        else:
            sys.exit(f"{path}: this is not an option in the block style of YAML: {line}")

    # Leave out the headings of the sections.
    return {name: value for name, value in options.items() if value}


def write(path, options):
    """Writes the options with their full names, except in the section `setParameter`, where MongoDB forbids that."""
    lines = [f"{name}:{value}\n" for name, value in options.items() if value.strip() != "null"]
    with open(path, "w") as file:
        file.writelines(line for line in lines if not line.startswith(PARAMETER))
        file.write("setParameter:\n")
        file.writelines(f"  {line.removeprefix(PARAMETER)}" for line in lines if line.startswith(PARAMETER))


def main():
    options = {}
    for path in sys.argv[1:]:
        options |= read(path)
    if os.environ.get("DB_PASSWORD"):
        with open("/mongod.key", "w") as file:
            file.write("SharedByTheSimulatedMembers")
        os.chmod("/mongod.key", 0o600)
        options["security.keyFile"] = " /mongod.key"
    write("/mongod.conf", options)


main()
