# Each change: the default steps of `.ci/run`.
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
      image: rust:1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
