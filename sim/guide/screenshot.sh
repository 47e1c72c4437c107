#!/usr/bin/env bash
# Makes explain.png, the README's picture: the page of `dst explain` for the README's shrunk run.
# Needs Chromium or Chrome on PATH. DST may name a `dst` program that is already built.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD

browser=$(type -P chromium chromium-browser google-chrome | head -n 1) || true
[ -n "$browser" ] || { echo "expected chromium or google-chrome on PATH, found neither: install one" >&2; exit 2; }
if [ -z "${DST:-}" ]; then
  cargo build --package seedbed-dst
  DST=${CARGO_TARGET_DIR:-target}/debug/dst
fi
dst=$(realpath "$DST")

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
"$dst" shrink "$root/scenarios/primary_backup/swarm.toml" 2 --planted pb.stale-read -o small.toml
"$dst" explain small.toml

# The page opens at the failure. Zoom in on the write and the read that misses it; the times are nanoseconds.
echo '<script>ready.then(() => page.timeline.show(858_200_000, 872_500_000))</script>' >>run.html

flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking
  --disable-component-update --disable-sync --disable-lcd-text --hide-scrollbars --user-data-dir="$folder/profile")
# As root, Chromium does not start with its sandbox.
[ "$(id -u)" != 0 ] || flags+=(--no-sandbox)
"$browser" "${flags[@]}" --window-size=1280,740 --virtual-time-budget=5000 \
  --screenshot="$root/sim/guide/explain.png" "file://$folder/run.html"
