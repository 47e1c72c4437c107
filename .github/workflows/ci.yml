# Each change: the default steps of `.ci/run`, and the native systems on a Mac.
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A newer commit replaces the run of its pull request. Each commit of `main` has a group of its own.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # `.ci/run` installs Debian's packages as root, and starts Slurm in namespaces. Tests leave orphans to `init`.
    container:
      image: rust:1.95.0-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.95.0 --profile minimal && rustup default 1.95.0
      - run: cargo dst sweep --seeds 60 --strict --verify scenarios/*/swarm.toml
