//! Writes and reads three keys over HTTP, and prints each operation before and after it.

use std::io::{Read, Write};
use std::{env, net::TcpStream, thread, time::Duration};

fn main() {
    let [_, server, name] = &env::args().collect::<Vec<_>>()[..] else { panic!("expected HOST:PORT and a name") };
    for (n, f) in ["put", "get"].into_iter().cycle().enumerate() {
        let key = format!("k{}", n % 3);
        let value = format!("{name}.{n}");
        let print = |what: &str, value: &str| {
            println!(r#"{{"process": 0, "type": "{what}", "f": "{f}", "key": "{key}", "value": "{value}"}}"#)
        };
        print("invoke", &value);
        let request = if f == "put" { format!("set {key} {value}") } else { format!("get {key}") };
        match TcpStream::connect(server).map(|stream| post(stream, &request)) {
            Ok(Some(reply)) => print("ok", reply.strip_prefix("value ").unwrap_or(&value)),
            Ok(None) => print("info", &value), // It may have happened.
            Err(_) => print("fail", &value),   // It was never sent.
        }
        thread::sleep(Duration::from_millis(50));
    }
}

fn post(mut stream: TcpStream, body: &str) -> Option<String> {
    let ask = format!("POST / HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let mut reply = String::new();
    stream.set_read_timeout(Some(Duration::from_secs(1))).ok()?;
    stream.write_all(ask.as_bytes()).and_then(|()| stream.read_to_string(&mut reply)).ok()?;
    let (head, body) = reply.strip_prefix("HTTP/1.0 200")?.split_once("\r\n\r\n")?;
    head.lines().any(|line| line == format!("content-length: {}", body.len())).then(|| body.to_owned())
}
