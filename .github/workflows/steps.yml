# Each night: every step of `.ci/run`, in a job of its own. A test checks that the matrix is complete.
name: steps

on:
  schedule:
    - cron: 47 1 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  step:
    name: ${{ matrix.step }}
    strategy:
      fail-fast: false
      matrix:
        step:
          - locks
          - scripts
          - book
          - format
          - deny
          - lint
          - docs
          - records
          - build
          - test
          - slow
          - presets
          - real
          - shop
          - applications
          - tutorials
          - cluster
          - software
          - bugs
          - failover
          - tables
          - scenarios
          - programs
          - github
          - browser
          - gdb
          - tshark
          - workflows
          - peers
          - python
          - first_sweep
          - searches
          - shrinking
          - corners
          - software_sweeps
          - software_restarts
          - programs_presets
          - programs_gates
          - programs_clients
          - programs_lint
          - programs_go
          - programs_runtimes
          - programs_images
          - programs_shop
          - programs_published
          - programs_controls
          - programs_bugs
          - programs_snapshots
          - programs_overload
          - programs_assertions
          - programs_panics
          - programs_maelstrom
          - readers
          - programs_digests
          - races
          - protocols
          - existing_tests
          - existing_go_tests
          - benches
          - macos
          - aarch64
          - processors
          - slurm
          - kubernetes
          - differential
          - libuv
          - cpython
          - psutil
          - filesystems
          - real_systems
          - template
          - package
          - installations
          - msrv
          - newest_rust
          - archive
          - installed
          - crates
          - adapters
          - adapters_programs
          - adapters_clusters
          - adapters_go
          - release
          - optimized
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # Each step installs what it needs, with `apt-get` as root or with micromamba. The clusters run in namespaces, and
    # the real file systems on loop devices, which appear in the host's `/dev`. Tests leave orphans to `init`.
    container:
      image: rust:1.95.0-bookworm
      options: --init --privileged
      volumes:
        - /dev:/dev
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
