# A shop with five planted bugs, and its integration tests. `./build-images` builds the images without a daemon.
# The variable PLANTED selects the bugs: `all`, `none`, or one of the names in README.md.

x-app: &app
  build: .
  image: ${IMAGES:-shop}:app
  environment:
    DATABASE_URL: postgres://postgres@db/postgres?sslmode=disable
    REDIS_ADDRESS: cache:6379
    PLANTED: ${PLANTED:-all}
  depends_on:
    db: { condition: service_healthy }
    cache: { condition: service_healthy }
  restart: always

services:
  api:
    <<: *app
    command: shop api
    healthcheck: { test: [CMD, shop, health], interval: 1s }

  worker:
    <<: *app
    command: shop worker

  db:
    image: ${IMAGES:-shop}:db
    volumes:
      - data:/var/lib/postgresql/data
      - ./schema.sql:/schema.sql:ro
    healthcheck: { test: pg_isready --host 127.0.0.1 --username postgres, interval: 1s, start_period: 30s }
    restart: always

  cache:
    image: ${IMAGES:-shop}:cache
    healthcheck: { test: redis-cli ping, interval: 1s }
    restart: always

  tests:
    build: .
    image: ${IMAGES:-shop}:app
    command: gotestsum --junitfile /tmp/report.xml --raw-command -- test2json -t -p shop shop.test -test.v
    environment:
      API_URL: http://api:8080
      GOVERSION: unknown # Otherwise gotestsum asks `go`, which is not in the image.
    depends_on:
      api: { condition: service_healthy }

volumes:
  data:
