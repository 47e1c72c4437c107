# The steps for a server on which `PUT /KEY` stores a value, and `GET /KEY` returns it.

before() {
  request --request PUT --data green server-0:8080/colour
  expect green request server-0:8080/colour
}

after() {
  expect green request server-0:8080/colour
  request --request PUT --data round server-0:8080/shape
  expect round request server-0:8080/shape
}
