import module jdk.httpserver;

void main() throws IOException {
    var server = HttpServer.create(new InetSocketAddress(8080), 0, "/", this::handle);
    server.setExecutor(Executors.newVirtualThreadPerTaskExecutor());
    server.start();
    IO.println("listening");
}

void handle(HttpExchange exchange) throws IOException {
    try (exchange) {
        var file = Path.of("/data", exchange.getRequestURI().getPath());
        if (exchange.getRequestMethod().equals("PUT")) {
            Files.write(file, exchange.getRequestBody().readAllBytes());
        }
        // So short a run would otherwise never collect.
        System.gc();
        exchange.sendResponseHeaders(200, 0);
        Files.copy(file, exchange.getResponseBody());
    }
}
