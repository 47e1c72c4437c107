# Runs all scenarios with fresh seeds every night. The inputs are described in seedbed-sweep.yml.
name: seedbed nightly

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
      # The packages of the scenarios are installed first. To test a program of this repository, build it here.
      #setup: make
      # A bundle replays a bug on any machine. It publishes your executables and their whole output.
      #program-bundles: true
      shards: 4
      sweep: --for 10m
      timeout-minutes: 20
