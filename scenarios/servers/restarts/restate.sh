# Prints the only value in the result of a query, and fails if there is none.
query() {
  request server-0:9070/query --header 'Accept: application/json' --json "{\"query\": \"$1\"}" |
    jq --exit-status '.rows[][]'
}

check() {
  # Each partition takes part in this query.
  expect 0 query 'SELECT count(*) FROM sys_invocation'
  expect 7 retry query 'SELECT concurrency FROM sys_rules'
}

before() {
  request --request PUT server-0:9070/limits/rules --json '[{"pattern": "*", "limits": {"concurrency": 7}}]'
  check
}

after() {
  check
}
