# Runs the existing tests with fresh seeds every night. The inputs are described in seedbed-sweep.yml.
name: seedbed tests nightly

on:
  schedule:
    - cron: 23 2 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sweep:
    uses: ./.github/workflows/seedbed-sweep.yml
    with:
      # The source of dst. Unless a version, `--tag` or `--rev` is given, this is its latest commit.
      install: $INSTALL
      # Install here what the tests need, beside Rust and Go.
      #setup: sudo apt-get install --yes protobuf-compiler
      # A bundle replays a bug on any machine. It publishes your executables and their whole output.
      #program-bundles: true
      name: tests
      command: test
      # The shards divide the tests, so there must be a test for each.
      shards: 1
      sweep: --for 10m $TESTS
      # This time includes the build of the tests.
      timeout-minutes: 60
