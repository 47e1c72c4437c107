has_indexed() {
  request server-0:7700/tasks/0 | jq --exit-status '.status == "succeeded"'
}

search() {
  request "server-0:7700/indexes/fruits/search?q=$1" | jq --raw-output '.hits[].colour'
}

before() {
  request server-0:7700/indexes/fruits/documents \
    --json '[{"id": 1, "name": "lime", "colour": "green"}, {"id": 2, "name": "cherry", "colour": "red"}]'
  retry has_indexed
  expect green search lime
}

after() {
  expect green search lime
}
