# Checks the scenarios, runs the regression corpus, and makes a short sweep for each pull request. The inputs are
# described in sweep.yml.
name: pull request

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
    uses: ./.github/workflows/sweep.yml
    with:
      name: pull-request
      check: true
      shards: 1
      # The seeds are always the same, so that the same code always has the same verdict.
      label: pull-request
      sweep: --seeds 200
      timeout-minutes: 20
