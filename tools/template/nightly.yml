# Each night: all scenarios with fresh seeds. sweep.yml describes the inputs.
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
      # The sweep fails unless it finds the canary, a planted bug. Name one of your own when you replace the lock.
      sweep: --for 10m --canary first_lock.token-in-memory
      timeout-minutes: 20
