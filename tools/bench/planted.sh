#!/usr/bin/env bash
# Searches for a sample of the planted bugs with a bare `[swarm]` and 100 seeds, and shrinks the first run that shows
# each. It prints one line for each bug, and needs jq.
#
#   tools/bench/planted.sh target/debug/dst-systems [N]     takes every N-th bug, by name [default: 15]
set -euo pipefail
shopt -s inherit_errexit
dst=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export DST_STORE=$work/store

# Several systems can declare a bug of a shared library. The first one counts.
bugs=$("$dst" list --json | jq -r --argjson n "${2-15}" '
  [.systems[] | {system: .name, bug: .planted[].name}] | unique_by(.bug) | .[range(0; length; $n)]
  | "\(.system) \(.bug)"')

while read -r system bug; do
  printf '[system]\nname = "%s"\n[swarm]\n' "$system" >swarm.toml
  # The exit codes 1 and 4 are verdicts.
  "$dst" sweep swarm.toml --seeds 100 --planted "$bug" --jobs 1 --json >sweep.json 2>/dev/null || [[ $? = [14] ]]
  seed=$(tail -n 1 sweep.json | jq '.planted[0] | select(.found) | .first.seed')
  if [ -z "$seed" ]; then
    echo "$bug: not found"
    continue
  fi
  result=$("$dst" shrink swarm.toml "$seed" --planted "$bug" --jobs 1 --json 2>/dev/null |
    jq -r '"\(.before.faults) faults shrink to \(.after.faults) in \(.cpu_seconds * 10 | round / 10) CPU s"')
  echo "$bug: found with seed $seed; $result"
done <<<"$bugs"
