# A reusable workflow that runs a sweep with fresh seeds on several machines. It builds once, runs a matrix of shards,
# and merges their results.
# See "Sweeping on GitHub Actions" in the Seedbed book. `dst new system` copies this file into each new crate.
name: sweep

on:
  workflow_call:
    inputs:
      sweep:
        description: The scenarios and options for `dst sweep` in each shard, such as `--for 10m`; do not use quotes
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
        description: The directory of the repository in which to run `cargo dst-release`
        type: string
        default: .
      name:
        description: The name used for the records and artifacts; must be unique among the sweeps of a repository
        type: string
        default: sweep

permissions:
  contents: read

env:
  # A re-run has the same run ID, and therefore uses the same seeds.
  LABEL: run-${{ github.run_id }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    defaults:
      run:
        working-directory: ${{ inputs.directory }}
    outputs:
      shards: ${{ steps.shards.outputs.list }}
      # An artifact cannot be replaced, so its name includes the attempt. Later attempts of other jobs need this name.
      program: ${{ inputs.name }}-program-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          submodules: true
      - name: List the shards
        id: shards
        env:
          SHARDS: ${{ inputs.shards }}
        run: |
          if ! [[ $SHARDS =~ ^[1-9][0-9]{0,2}$ ]] || ((SHARDS > 256)); then
            echo "::error::expected from 1 to 256 shards, found $SHARDS: change the input 'shards'"
            exit 2
          fi
          echo "list=[$(seq --separator , "$SHARDS")]" >> "$GITHUB_OUTPUT"
      - name: Build
        env:
          # Cargo passes the program to this command instead of starting it, so the alias alone determines the build.
          CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER: cp
        run: |
          if ! cargo fetch; then
            echo "::error::cargo cannot get the dependencies. If Cargo.toml has paths to Seedbed outside of this" \
              "repository, replace each by git = \"URL\", with the address of a repository that has Seedbed."
            exit 2
          fi
          cargo dst-release "$RUNNER_TEMP/dst"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ inputs.name }}-program-${{ github.run_attempt }}
          path: ${{ runner.temp }}/dst
          if-no-files-found: error
          retention-days: 7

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
      - name: Download the earlier attempts of this shard
        uses: actions/download-artifact@v8
        with:
          pattern: ${{ inputs.name }}-shard-${{ matrix.shard }}-*
          path: ${{ runner.temp }}
          merge-multiple: true
      - name: Sweep
        timeout-minutes: ${{ inputs.timeout-minutes }}
        env:
          SHARD: ${{ matrix.shard }}/${{ inputs.shards }}
          FLAGS: ${{ inputs.sweep }}
        run: |
          shopt -s nullglob
          chmod +x "$RUNNER_TEMP/dst"
          mkdir -p target/sweep/results
          for shard in "$RUNNER_TEMP"/shard-*.tar; do tar -xf "$shard" -C target/sweep; done
          # Exit codes 1 and 4 are verdicts, which the merge job reports. A shard fails only if it cannot do its work.
          # shellcheck disable=SC2086
          "$RUNNER_TEMP/dst" sweep $FLAGS --label "$LABEL" --shard "slice:$SHARD" --results target/sweep/results ||
            case $? in 1 | 4) ;; *) exit 1 ;; esac
      # Artifacts are unpacked in parallel, which would mix the files of two attempts, so each has its own archive.
      - name: Pack the results, even if the shard was interrupted
        if: always()
        env:
          ARCHIVE: shard-${{ matrix.shard }}-${{ github.run_attempt }}.tar
        run: tar -cf "$RUNNER_TEMP/$ARCHIVE" -C target/sweep results
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: ${{ inputs.name }}-shard-${{ matrix.shard }}-${{ github.run_attempt }}
          path: ${{ runner.temp }}/shard-${{ matrix.shard }}-${{ github.run_attempt }}.tar
          if-no-files-found: error
          retention-days: 7

  merge:
    needs: [build, shard]
    if: always() && needs.build.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # If two merges ran concurrently, each would save the records without the other's sweep.
    concurrency: ${{ inputs.name }}-records-${{ github.ref }}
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
          FLAGS: ${{ inputs.merge }}
        run: |
          shopt -s nullglob
          chmod +x "$RUNNER_TEMP/dst"
          mkdir -p target/sweep/results
          for shard in "$RUNNER_TEMP"/shard-*.tar; do tar -xf "$shard" -C target/sweep; done
          # shellcheck disable=SC2086
          "$RUNNER_TEMP/dst" merge target/sweep/results $FLAGS --label "$LABEL" \
            --markdown target/sweep/summary.md --junit target/sweep/junit.xml --bundles target/sweep/bugs
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: ${{ inputs.directory }}/target/sweep/results/records
          key: ${{ inputs.name }}-records-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Write the job summary and the HTML report
        if: always()
        env:
          DOWNLOAD: gh run download ${{ github.run_id }} --name ${{ inputs.name }}-report-${{ github.run_attempt }}
        run: |
          {
            cat target/sweep/summary.md
            printf '\n## Files\n\nThe files above and report.html are in an artifact. With this commit checked out:\n\n'
            printf '    %s --dir target/sweep\n' "$DOWNLOAD"
          } >> "$GITHUB_STEP_SUMMARY"
          "$RUNNER_TEMP/dst" merge target/sweep/results --trends target/sweep/report.html
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: ${{ inputs.name }}-report-${{ github.run_attempt }}
          path: ${{ inputs.directory }}/target/sweep
          if-no-files-found: error
