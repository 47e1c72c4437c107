# Runs all scenarios with fresh seeds every night. The inputs are described in sweep.yml.
name: nightly

on:
  schedule:
    - cron: 23 2 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sweep:
    uses: ./.github/workflows/sweep.yml
    with:
      shards: 4
      # With `--canary NAME`, the sweep fails unless it finds that planted bug, which must be one that your system has.
      sweep: --for 10m --canary first_store.no-write-back
      timeout-minutes: 20
