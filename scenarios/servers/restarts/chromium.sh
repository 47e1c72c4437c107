# The browser refuses requests that name another host.
devtools() {
  request --header 'Host: localhost' "$@"
}

# Fails until the script of the page has set the title.
title() {
  devtools server-0:9222/json/list | jq --exit-status --raw-output '.[].title | select(startswith("stored"))'
}

visit() {
  devtools --request PUT "server-0:9222/json/new?$1" >/dev/null
  retry title
}

before() {
  expect 'stored: green' visit file:///page.html%23green
}

after() {
  expect 'stored: green' visit file:///page.html
}
