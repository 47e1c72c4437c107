#!/usr/bin/env bash
# Measures `merge` and `merge --trends` on 1,000 shards of all scenarios, which are copies of one real shard.
#
#   tools/bench/merge.sh target/debug/dst-systems [TIME]     TIME is that of the shard [default: one run of each scenario]
set -euo pipefail
dst=$1
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

"$dst" sweep --label benchmark --for "${2-0s}" --shard slice:1/1000 --results "$results" | tail -n 1
sweep=$(echo "$results"/sweeps/*)
echo "a shard has $(stat --format %s "$sweep/1.done") bytes"

# A file begins with the name of its sweep and the number of its shard, in bincode's variable-length encoding.
gzip -dc <"$sweep/1.done" >"$results/first"
name=$(basename "$sweep")
byte() { printf '%b' "\\x$(printf %x "$1")"; }
for shard in $(seq 2 1000); do
  {
    head -c $((1 + ${#name})) "$results/first"
    if ((shard < 251)); then byte "$shard"; else byte 251 && byte $((shard % 256)) && byte $((shard / 256)); fi
    tail -c +$((3 + ${#name})) "$results/first"
  } | gzip >"$sweep/$shard.done"
done

# The verdict does not matter: copies of a few runs miss the rare events of `[expect.sweep]`.
measure() { /usr/bin/time --quiet --format "$1: %e s, %M kB" "$dst" "$@" | tail -n 1 || [[ $? = [14] ]]; }
measure merge "$results" --trends "$results/report.html"
measure merge "$results"
