workflow=server-0:7243/api/v1/namespaces/default/workflows/first

input() {
  request $workflow/history | jq --raw-output '.history.events[0].workflowExecutionStartedEventAttributes.input[0]'
}

before() {
  request $workflow --json '{"workflowType": {"name": "paint"}, "taskQueue": {"name": "painters"}, "input": ["green"]}'
  expect green input
}

after() {
  expect green input
}
