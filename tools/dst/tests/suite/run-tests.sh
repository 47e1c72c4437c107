#!/bin/sh
# The test command of the example in the help.
test -s data/greeting
