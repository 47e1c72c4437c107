# Answers each HTTP request in a thread of its own.
require "socket"

server = TCPServer.new("::", 8080)
puts "listening"
loop do
  Thread.new(server.accept) do |client|
    client.each_line.find { |line| line == "\r\n" }
    client.write("HTTP/1.0 200 OK\r\n\r\nruby has served a request\n")
  rescue SystemCallError
    # The client has gone.
  ensure
    client.close
  end
end
