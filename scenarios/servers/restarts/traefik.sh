before() {
  expect OK request server-0:8080/health
}

after() {
  expect OK request server-0:8080/health
}
