#!/bin/sh
# client.sh HOST:PORT NAME [ROUNDS]: appends to a key and reads it with curl, and prints the history of that.
server=$1 name=$2

event() {
  echo "{\"process\": 0, \"type\": \"$1\", \"f\": \"$operation\", \"key\": \"k\", \"value\": \"$2\"}"
}

for number in $(seq "${3-1000}"); do
  value="$name.$$.$number;"
  for request in "append k $value" "get k"; do
    operation=${request%% *}
    event invoke "$value"
    case $(curl --silent --fail --max-time 1 --output reply --data "$request" "$server" && cat reply) in
      done) event ok "$value" ;;
      value*) event ok "$(cut -c7- reply)" ;;
      *) event info "$value" ;;
    esac
    sleep 0.3
  done
done
