# Removes a torn end from the append-only file, as the manual advises. Unlike the server, the tool also removes the
# beginning of a torn transaction. A write that it removes after its acknowledgement is reported as lost.
check=$(command -v redis-check-aof || command -v valkey-check-aof) || {
  echo "neither redis-check-aof nor valkey-check-aof is installed" >&2
  exit 1
}

# Only the newest file can be torn. Before release 7 there is only one. For another `dir`, replace this script.
[ -z "$(ls /var/lib/redis)" ] || cd /var/lib/redis
log=$(ls -v -- appendonly.aof */*.incr.aof 2>/dev/null | tail -n 1)
[ ! -s "$log" ] || echo y | "$check" --fix "$log"
