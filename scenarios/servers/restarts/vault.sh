api=server-0:8200/v1

unseal() {
  request $api/sys/unseal --json "$(jq '{key: .keys[0]}' /tmp/keys.json)"
}

as_root() {
  request --header "X-Vault-Token: $(jq --raw-output .root_token /tmp/keys.json)" "$@"
}

colour() {
  as_root $api/secret/lime | jq --raw-output .data.colour
}

before() {
  request $api/sys/init --json '{"secret_shares": 1, "secret_threshold": 1}' >/tmp/keys.json
  unseal
  as_root $api/sys/mounts/secret --json '{"type": "kv"}'
  as_root $api/secret/lime --json '{"colour": "green"}'
  expect green colour
}

after() {
  unseal
  expect green colour
}
