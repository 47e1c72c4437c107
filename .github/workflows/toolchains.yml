# The README's two commands with the Rust that a newcomer has: stable for each change, and also beta each night.
name: toolchains

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: 11 1 * * *
  workflow_dispatch:

permissions:
  contents: read

# A newer commit replaces the run of its pull request. Any other run has a group of its own.
concurrency:
  group: toolchains-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  readme:
    name: ${{ matrix.rust }}
    strategy:
      fail-fast: false
      matrix:
        rust: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request')
          && '["stable"]' || '["stable", "beta"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # This is the container of ci.yml, so that only the toolchain differs.
    container:
      image: rust:1.95.0-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install "$RUST" --profile minimal --no-self-update && rustup default "$RUST"
        env:
          RUST: ${{ matrix.rust }}
      - run: .ci/run build test
