# Calls the function of /steps.sh that the argument names. The steps can use the functions of this file.
set -eu

# Repeats a command until it succeeds, since the server may still be starting, and prints its last output.
retry() {
  for _ in $(seq 60); do
    if output=$("$@" 2>/tmp/error); then
      printf '%s\n' "$output"
      return
    fi
    sleep 1
  done
  echo "\`$*\` keeps failing: $output$(cat /tmp/error)" >&2
  return 1
}

# Prints the body of a successful response: request [OPTION]... URL
request() {
  retry curl --silent --show-error --fail-with-body "$@"
}

# Fails unless a command prints this text: expect TEXT COMMAND...
expect() {
  expected=$1
  shift
  actual=$("$@") || return
  if [ "$actual" != "$expected" ]; then
    echo "\`$*\` printed \`$actual\` instead of \`$expected\`" >&2
    return 1
  fi
}

# shellcheck source=/dev/null
. /steps.sh
"$1" >&2
echo "the steps $1 the kill have succeeded"
