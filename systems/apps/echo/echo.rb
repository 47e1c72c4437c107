#!/usr/bin/env ruby
# A node for Maelstrom's workload `echo`.

require "json"

$stdout.sync = true
$stdin.each_line do |line|
  src, dest, body = JSON.parse(line).values_at("src", "dest", "body")
  reply = { type: "#{body["type"]}_ok", in_reply_to: body["msg_id"], echo: body["echo"] }
  puts JSON.generate({ src: dest, dest: src, body: reply })
end
