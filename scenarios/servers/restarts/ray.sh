before() {
  expect 49 request server-0:8080/7
}

after() {
  expect 144 request server-0:8080/12
}
