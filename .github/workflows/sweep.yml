# A reusable workflow that runs a sweep on several machines. It builds dst once, runs a matrix of shards, and merges
# their results. See "Sweeping on GitHub Actions" in the Seedbed book. `dst new` copies this file into other projects,
# and `dst new workflows` updates the copy, so prefer setting an input to editing it.
name: sweep

on:
  workflow_call:
    inputs:
      command:
        description: The command that each shard runs, which is `sweep` for scenarios or `test` for existing tests
        type: string
        default: sweep
      sweep:
        description: The arguments of that command, such as `--for 10m`; do not use quotes
        type: string
        required: true
      merge:
        description: Additional options to pass to `dst merge`, such as `--strict`; do not use quotes
        type: string
        default: ""
      shards:
        description: The number of machines, from 1 to 256
        type: number
        default: 4
      timeout-minutes:
        description: The number of minutes after which a shard is stopped; must be longer than `--for`, and at most 350
        type: number
        default: 60
      directory:
        description: The directory of the repository in which to run dst
        type: string
        default: .
      name:
        description: The name used for the records and artifacts; must be unique among the sweeps of a repository
        type: string
        default: sweep
      label:
        description: The label that selects the seeds; by default each run has new seeds, and a re-run has the same
        type: string
        default: run-${{ github.run_id }}
      check:
        description: Whether to also run `dst check`, and the regression corpus in the directory `seeds`
        type: boolean
        default: false
      install:
        description: >-
          The options for `cargo install` that select the source of dst, such as `--git URL --rev COMMIT`; by default
          dst is built from the crate in `directory`, with `cargo dst-release`
        type: string
        default: ""
      rust:
        description: >-
          The Rust toolchain that builds dst, in quotes, because YAML reads 1.100 as 1.1. Without `install`, a
          rust-toolchain.toml of the crate takes precedence. It builds neither the programs under test nor the tests
        type: string
        default: "1.99.1"
      setup:
        description: A shell command that builds the programs under test; it runs on each machine
        type: string
        default: ""
      program-bundles:
        description: >-
          Whether to upload bundles for the bugs of programs and tests. Such a bundle has the executables, their output
          and the files that they read, except for private ones, and all who can read the repository can download it
        type: boolean
        default: false

permissions:
  contents: read

# Builds give a meaning to plain names such as INSTALL, PREFIX and FLAGS. So the variables of this workflow have a
# prefix, and a step that runs the project's code does not export them.
env:
  SEEDBED_JOB_COMMAND: ${{ inputs.command }}
  SEEDBED_JOB_PROGRAM_BUNDLES: ${{ inputs.program-bundles }}
  SEEDBED_JOB_LABEL: ${{ inputs.label }}
  SEEDBED_JOB_INSTALL: ${{ inputs.install }}
  SEEDBED_JOB_RUST: ${{ inputs.rust }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    defaults:
      run:
        working-directory: ${{ inputs.directory }}
    outputs:
      shards: ${{ steps.shards.outputs.list }}
      packages: ${{ steps.packages.outputs.list }}
      # An artifact cannot be replaced, so its name includes the attempt. Later attempts of other jobs need this name.
      program: ${{ inputs.name }}-program-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          submodules: true
      - name: Check the inputs
        env:
          SEEDBED_JOB_NAME: ${{ inputs.name }}
        run: |
          if [[ $SEEDBED_JOB_COMMAND != sweep && $SEEDBED_JOB_COMMAND != test ]]; then
            echo "::error::expected 'sweep' or 'test', found '$SEEDBED_JOB_COMMAND': change the input 'command'"
            exit 2
          fi
          # The name is a part of cache keys, of the names of artifacts, and of the patterns that match those.
          if [[ $SEEDBED_JOB_NAME =~ [][\":\<\>|*?\\/,{}[:cntrl:]] ]]; then
            echo "::error::an artifact or a cache cannot be named '$SEEDBED_JOB_NAME': change the input 'name'"
            exit 2
          fi
      - name: List the shards
        id: shards
        env:
          SEEDBED_JOB_SHARDS: ${{ inputs.shards }}
        run: |
          if ! [[ $SEEDBED_JOB_SHARDS =~ ^[1-9][0-9]{0,2}$ ]] || ((SEEDBED_JOB_SHARDS > 256)); then
            echo "::error::expected from 1 to 256 shards, found $SEEDBED_JOB_SHARDS: change the input 'shards'"
            exit 2
          fi
          echo "list=[$(seq --separator , "$SEEDBED_JOB_SHARDS")]" >> "$GITHUB_OUTPUT"
      # A crate's rust-toolchain.toml overrides the default. The other jobs build the programs and the tests, on
      # machines that keep their own default.
      - name: Install Rust
        run: |
          # In the project, rustup would also look for the toolchain that it pins, which this job may not need.
          cd "$RUNNER_TEMP"
          rustup toolchain install "$SEEDBED_JOB_RUST" --profile minimal --no-self-update
          rustup default "$SEEDBED_JOB_RUST"
      - name: Name the build cache
        id: cache
        env:
          SEEDBED_JOB_DIRECTORY: ${{ inputs.directory }}
        run: |
          # Another compiler cannot use the old files, so it starts with an empty cache.
          compiler=$(rustc ${SEEDBED_JOB_INSTALL:+"+$SEEDBED_JOB_RUST"} -vV)
          hash=$(echo "$compiler $SEEDBED_JOB_DIRECTORY $SEEDBED_JOB_INSTALL" | sha1sum | cut -c -16)
          echo "prefix=seedbed-build-$hash" >> "$GITHUB_OUTPUT"
      - uses: actions/cache/restore@v6
        id: restored
        with:
          path: ${{ runner.temp }}/build
          key: ${{ steps.cache.outputs.prefix }}
          restore-keys: ${{ steps.cache.outputs.prefix }}-
      - name: Build dst
        id: built
        env:
          SEEDBED_JOB_PREFIX: ${{ steps.cache.outputs.prefix }}
        run: |
          export -n "${!SEEDBED_JOB_@}"
          if [[ $SEEDBED_JOB_INSTALL ]]; then
            # Cargo builds nothing if the cache has this version or commit. The project may pin a Rust that is too old.
            set -o noglob
            # shellcheck disable=SC2086
            RUSTFLAGS='--cfg madsim' \
              cargo "+$SEEDBED_JOB_RUST" install --locked --root "$RUNNER_TEMP/build" $SEEDBED_JOB_INSTALL seedbed-cli
            cp "$RUNNER_TEMP/build/bin/dst" "$RUNNER_TEMP/dst"
            versions=("$RUNNER_TEMP/build/.crates.toml")
          elif cargo fetch --locked; then
            # Cargo passes the program to the runner instead of starting it, so the alias alone determines the build.
            CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER=cp CARGO_TARGET_DIR=$RUNNER_TEMP/build \
              cargo dst-release "$RUNNER_TEMP/dst"
            versions=("$(dirname "$(cargo locate-project --workspace --message-format plain)")"/Cargo.{toml,lock})
          else
            echo "::error::cargo cannot get the dependencies. Commit a current Cargo.lock. If Cargo.toml has paths to" \
              "Seedbed outside of this repository, replace each by git = \"URL\", with the address of a repository" \
              "that has Seedbed."
            exit 2
          fi
          echo "key=$SEEDBED_JOB_PREFIX-$(cat "${versions[@]}" | sha1sum | cut -c -16)" >> "$GITHUB_OUTPUT"
      - uses: actions/cache/save@v6
        if: steps.built.outputs.key != steps.restored.outputs.cache-matched-key
        with:
          path: ${{ runner.temp }}/build
          key: ${{ steps.built.outputs.key }}
      - name: List the packages of the scenarios and of the corpus
        id: packages
        run: |
          set -o pipefail
          chmod +x "$RUNNER_TEMP/dst"
          {
            if [[ $SEEDBED_JOB_COMMAND == sweep ]]; then "$RUNNER_TEMP/dst" list --json; fi
            if [[ -d seeds ]]; then "$RUNNER_TEMP/dst" list --json ./seeds; fi
          } | jq -rs '"list=" + ([.[].scenarios[].packages[]] | unique | join(" "))' >> "$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ inputs.name }}-program-${{ github.run_attempt }}
          path: ${{ runner.temp }}/dst
          if-no-files-found: error
          include-hidden-files: true
          retention-days: 7

  check:
    needs: build
    if: inputs.check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    defaults:
      run:
        working-directory: ${{ inputs.directory }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          submodules: true
      - uses: actions/download-artifact@v8
        with:
          name: ${{ needs.build.outputs.program }}
          path: ${{ runner.temp }}
      - &prepare
        name: Install dst and the programs under test
        env:
          SEEDBED_JOB_PACKAGES: ${{ needs.build.outputs.packages }}
          SEEDBED_JOB_SETUP: ${{ inputs.setup }}
        run: |
          export -n "${!SEEDBED_JOB_@}"
          chmod +x "$RUNNER_TEMP/dst"
          # If dst is in PATH, the commands that it prints begin with `dst` instead of `cargo dst`.
          if [[ $SEEDBED_JOB_INSTALL ]]; then echo "$RUNNER_TEMP" >> "$GITHUB_PATH"; fi
          if [[ $SEEDBED_JOB_PACKAGES ]]; then
            read -ra names <<< "$SEEDBED_JOB_PACKAGES"
            sudo apt-get update
            sudo DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends -- "${names[@]}"
          fi
          bash -e -c "$SEEDBED_JOB_SETUP"
      - name: Check the scenarios
        run: |
          export -n "${!SEEDBED_JOB_@}"
          if [[ $SEEDBED_JOB_COMMAND == sweep ]]; then "$RUNNER_TEMP/dst" check --deny-warnings; fi
      - name: Run the regression corpus
        run: |
          export -n "${!SEEDBED_JOB_@}"
          if [[ -d seeds ]]; then "$RUNNER_TEMP/dst" sweep seeds; fi

  shard:
    needs: build
    runs-on: ubuntu-24.04
    # The sweep step has its own, shorter timeout, so that the steps after it still run.
    timeout-minutes: 360
    defaults:
      run:
        working-directory: ${{ inputs.directory }}
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.build.outputs.shards) }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          submodules: true
      - uses: actions/download-artifact@v8
        with:
          name: ${{ needs.build.outputs.program }}
          path: ${{ runner.temp }}
      - *prepare
      - name: Download the earlier attempts of this shard
        uses: actions/download-artifact@v8
        with:
          pattern: ${{ inputs.name }}-shard-${{ matrix.shard }}-*
          path: ${{ runner.temp }}
          merge-multiple: true
      - name: Sweep
        timeout-minutes: ${{ inputs.timeout-minutes }}
        env:
          SEEDBED_JOB_SHARD: ${{ matrix.shard }}/${{ inputs.shards }}
          SEEDBED_JOB_FLAGS: ${{ inputs.sweep }}
        run: |
          export -n "${!SEEDBED_JOB_@}"
          shopt -s nullglob
          mkdir -p target/sweep/results
          for shard in "$RUNNER_TEMP"/shard-*.tar; do tar -xf "$shard" -C target/sweep; done
          options=(--label "$SEEDBED_JOB_LABEL" --shard "slice:$SEEDBED_JOB_SHARD" --results target/sweep/results)
          if [[ $SEEDBED_JOB_COMMAND == test ]]; then
            options+=(--no-fail-fast)
            # The merge job does not build the tests, so it cannot write their bundles.
            if [[ $SEEDBED_JOB_PROGRAM_BUNDLES == true ]]; then
              options+=(--bundles "target/sweep/bugs/shard-${SEEDBED_JOB_SHARD%/*}")
            fi
          fi
          # At the time limit, the runner signals only this shell, and dst must still save its results.
          trap 'kill -TERM $! || true' INT TERM
          # The input is only split at spaces. A word such as `Raft.*` is no pattern for files.
          set -o noglob
          # shellcheck disable=SC2086
          "$RUNNER_TEMP/dst" "$SEEDBED_JOB_COMMAND" "${options[@]}" $SEEDBED_JOB_FLAGS &
          # A signal also ends the wait, which is then repeated.
          while wait $!; status=$?; kill -0 $! 2>/dev/null; do :; done
          # Exit codes 1 and 4 are verdicts, which the merge job reports. A shard fails only if it cannot do its work.
          case $status in 0 | 1 | 4) ;; *) exit 1 ;; esac
      # Artifacts are unpacked in parallel, which would mix the files of two attempts, so each has its own archive.
      - name: Pack the results, even if the shard was interrupted
        if: always()
        env:
          SEEDBED_JOB_ARCHIVE: shard-${{ matrix.shard }}-${{ github.run_attempt }}.tar
        run: tar -cf "$RUNNER_TEMP/$SEEDBED_JOB_ARCHIVE" -C target/sweep .
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: ${{ inputs.name }}-shard-${{ matrix.shard }}-${{ github.run_attempt }}
          path: ${{ runner.temp }}/shard-${{ matrix.shard }}-${{ github.run_attempt }}.tar
          if-no-files-found: error
          include-hidden-files: true
          retention-days: 7

  merge:
    needs: [build, shard]
    if: always() && needs.build.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # If two merges ran concurrently, each would save the records without the other's sweep.
    concurrency:
      group: ${{ inputs.name }}-records-${{ github.ref }}
      # By default only one job can wait, and the next one cancels it.
      queue: max
    defaults:
      run:
        working-directory: ${{ inputs.directory }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          submodules: true
      - uses: actions/download-artifact@v8
        with:
          name: ${{ needs.build.outputs.program }}
          path: ${{ runner.temp }}
      - *prepare
      - uses: actions/download-artifact@v8
        with:
          pattern: ${{ inputs.name }}-shard-*
          path: ${{ runner.temp }}
          merge-multiple: true
      # A cache cannot be replaced either: each merge restores the latest one, and saves a new one.
      - uses: actions/cache/restore@v6
        with:
          path: ${{ inputs.directory }}/target/sweep/results/records
          key: ${{ inputs.name }}-records-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: ${{ inputs.name }}-records-
      - name: Merge
        env:
          SEEDBED_JOB_FLAGS: ${{ inputs.merge }}
        run: |
          export -n "${!SEEDBED_JOB_@}"
          shopt -s nullglob
          mkdir -p target/sweep/results
          for shard in "$RUNNER_TEMP"/shard-*.tar; do tar -xf "$shard" -C target/sweep; done
          options=(--label "$SEEDBED_JOB_LABEL" --markdown target/sweep/summary.md --junit target/sweep/junit.xml)
          if [[ $SEEDBED_JOB_COMMAND == sweep ]]; then
            options+=(--bundles target/sweep/bugs)
            if [[ $SEEDBED_JOB_PROGRAM_BUNDLES != true ]]; then options+=(--no-program-bundles); fi
          fi
          set -o noglob
          # shellcheck disable=SC2086
          "$RUNNER_TEMP/dst" merge target/sweep/results "${options[@]}" $SEEDBED_JOB_FLAGS
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: ${{ inputs.directory }}/target/sweep/results/records
          key: ${{ inputs.name }}-records-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Write the job summary and the HTML report
        if: always()
        env:
          SEEDBED_JOB_ARTIFACT: ${{ inputs.name }}-report-${{ github.run_attempt }}
          SEEDBED_JOB_DIRECTORY: ${{ inputs.directory }}
        run: |
          export -n "${!SEEDBED_JOB_@}"
          {
            cat target/sweep/summary.md
            printf '\n## Files\n\nThe files above and report.html are in an artifact. '
            printf 'To get the tested commit and the artifact, run this in the root of a clone:\n\n'
            # For a pull request, that is a merge commit on no branch. Its ref moves with each push, but its hash stays.
            printf '    git fetch origin %s && git checkout --detach FETCH_HEAD\n' "$GITHUB_SHA"
            if [[ -e $GITHUB_WORKSPACE/.gitmodules ]]; then printf '    git submodule update --init\n'; fi
            if [[ $SEEDBED_JOB_DIRECTORY != . ]]; then printf '    cd %q\n' "$SEEDBED_JOB_DIRECTORY"; fi
            printf '    gh run download %s --name %q --dir target/sweep\n' "$GITHUB_RUN_ID" "$SEEDBED_JOB_ARTIFACT"
          } >> "$GITHUB_STEP_SUMMARY"
          "$RUNNER_TEMP/dst" merge target/sweep/results --trends target/sweep/report.html
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: ${{ inputs.name }}-report-${{ github.run_attempt }}
          path: ${{ inputs.directory }}/target/sweep
          if-no-files-found: error
          include-hidden-files: true
