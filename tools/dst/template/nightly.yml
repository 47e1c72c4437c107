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
      # The sweep fails unless it finds the canary, a planted bug. When you replace the example, use one of your own.
      sweep: --for 10m --canary first_store.no-write-back
      timeout-minutes: 20
