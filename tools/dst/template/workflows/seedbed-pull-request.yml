# Checks the scenarios, runs the regression corpus, and makes a short sweep for each pull request. The inputs are
# described in seedbed-sweep.yml.
name: seedbed pull request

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
      # The packages of the scenarios are installed first. To test a program of this repository, build it here.
      #setup: make
      # A bundle replays a bug on any machine. It publishes your executables and their whole output.
      #program-bundles: true
      name: pull-request
      check: true
      shards: 1
      # The seeds are always the same, so that the same code always has the same verdict.
      label: pull-request
      sweep: --seeds 20
      timeout-minutes: 20
