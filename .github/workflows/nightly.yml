# Each night: all scenarios with fresh seeds.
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
      shards: 8
      sweep: --for 30m --canary pb.stale-read
      timeout-minutes: 45
