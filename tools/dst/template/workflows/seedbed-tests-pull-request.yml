# Runs the existing tests and the regression corpus for each pull request. The inputs are described in
# seedbed-sweep.yml.
name: seedbed tests pull request

on:
  pull_request:

permissions:
  contents: read

# A newer commit replaces the run of its pull request.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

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
      name: tests-pull-request
      command: test
      check: true
      shards: 1
      # The seeds are always the same, so that the same code always has the same verdict.
      label: pull-request
      sweep: --seeds 20 $TESTS
      # This time includes the build of the tests.
      timeout-minutes: 60
