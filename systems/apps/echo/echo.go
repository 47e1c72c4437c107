// A node for Maelstrom's workload `echo`.
package main

import (
	"encoding/json"
	"os"
)

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var request struct {
			Src, Dest string
			Body      map[string]any
		}
		if input.Decode(&request) != nil {
			return
		}
		body := request.Body
		reply := map[string]any{"type": body["type"].(string) + "_ok", "in_reply_to": body["msg_id"], "echo": body["echo"]}
		if output.Encode(map[string]any{"src": request.Dest, "dest": request.Src, "body": reply}) != nil {
			return
		}
	}
}
