//! A client program for `store`: it reads operations as lines of JSON, and performs them on port 7000.
//!
//! Its first argument is the model. With `revisions`, it uses the commands for registers with revisions. It then passes
//! the numbers on in the replies if it has the argument `numbered-replies`, and in the notifications with
//! `numbered-changes`. The arguments `chatters` and `wrong-field` break the protocol.
//!
//! The custom operation `command` appends to one of three further keys, and the step `contents` lists these.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::{env, process, thread};

fn has(word: &str) -> bool {
    env::args().any(|arg| arg == word)
}

/// The text of a field of a request. No string there has an escape or any punctuation.
fn field<'r>(request: &'r str, name: &str) -> &'r str {
    let value = request.split_once(&format!("\"{name}\":")).map_or("", |(_, rest)| rest);
    let end = if value.starts_with('[') { value.rfind(']').map(|at| at + 1) } else { value.find([',', '}']) };
    value[..end.unwrap_or(0)].trim_matches('"')
}

enum Error {
    Fail(String),
    Unknown(String),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Unknown(error.to_string())
    }
}

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(host: &str) -> Result<Connection, Error> {
        let stream = TcpStream::connect((host, 7000)).map_err(|error| Error::Fail(error.to_string()))?;
        Ok(Connection(BufReader::new(stream)))
    }

    fn line(&mut self) -> Result<String, Error> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line)?;
        let line: String = line.into_iter().map(char::from).collect();
        match line.strip_suffix('\n') {
            None => Err(Error::Unknown("the connection was closed".to_owned())),
            Some(refusal @ ("BUSY" | "CANCELLED")) => Err(Error::Fail(refusal.to_owned())),
            // It does not know this reply, and says so by its exit.
            Some(error) if error.starts_with("ERROR") => {
                eprintln!("{error}");
                process::exit(1)
            }
            Some(line) => Ok(line.to_owned()),
        }
    }

    /// Sends a command, and returns the words of the reply without those that frame it.
    fn ask(&mut self, command: &str) -> Result<Vec<String>, Error> {
        self.0.get_mut().write_all(format!("{}\n", command.trim_end()).as_bytes())?;
        let line = self.line()?;
        if let Some(leader) = line.strip_prefix("MOVED ") {
            *self = Connection::open(leader)?;
            return self.ask(command);
        }
        let is_frame = |word: &&str| ["", "VALUES", "END", "SUM", "EMPTY", "OK"].contains(word);
        Ok(line.split(' ').filter(|word| !is_frame(word)).map(str::to_owned).collect())
    }

    /// Performs a request, and returns the further fields of its `ok`.
    fn perform(&mut self, model: &str, request: &str) -> Result<String, Error> {
        let [f, key, value, old] = ["f", "key", "value", "old"].map(|name| field(request, name));
        let command = match f {
            "txn" => return self.transaction(value),
            "watch" => return self.watch(request),
            "command" => {
                let seed: u32 = field(request, "seed").parse().unwrap();
                let command = format!("push c{} {}", seed % 3, seed % 1000);
                return self.ask(&command).map(|_| format!(", \"value\": \"{command}\""));
            }
            "contents" => {
                let line = |key| Ok(format!("{key}: {}", self.ask(&format!("get {key}"))?.join(" ")));
                let lines: Result<Vec<String>, Error> = ["c0", "c1", "c2"].into_iter().map(line).collect();
                return Ok(format!(", \"value\": {}", list(&lines?)));
            }
            "read" | "get" if has("revisions") => "look",
            "write" | "put" if has("revisions") => "assign",
            "read" if model == "counter" => "sum",
            "read" => "get",
            "write" => "put",
            "delete" => "erase",
            "append" | "add" | "enqueue" => "push",
            "dequeue" => "pop",
            "acquire" => "lock",
            "release" => "unlock",
            // The `call` of a step is a command.
            other => other,
        };
        let words = self.ask(&[command, key, old, value].join(" ").replace("  ", " "))?;
        let (numbers, values): (Vec<String>, Vec<String>) = words.into_iter().partition(|word| word.contains('='));
        let mut fields = String::new();
        for (name, number) in numbers.iter().filter(|_| has("numbered-replies")).filter_map(|it| it.split_once('=')) {
            fields += &format!(", \"{name}\": {number}");
            if command != "look" {
                fields += &format!(", \"version\": {number}");
            }
        }
        let value = match (model, &values[..]) {
            (_, []) if !f.contains(' ') => "null".to_owned(),
            (_, [no]) if no == "NO" => "false".to_owned(),
            ("counter", [sum]) if f == "read" => sum.clone(),
            ("register" | "queue", [value]) => quoted(value),
            ("kv", _) if f == "get" => quoted(&values.concat()),
            _ => list(&values),
        };
        Ok(format!("{fields}, \"{}\": {value}", if has("wrong-field") { "result" } else { "value" }))
    }

    fn transaction(&mut self, steps: &str) -> Result<String, Error> {
        self.ask("begin")?;
        let mut results = Vec::new();
        for step in steps.replace('"', "").trim_matches(['[', ']']).split("],[") {
            let [f, key, value] = step.split(',').collect::<Vec<_>>()[..] else { panic!("{step}") };
            let result = match f {
                "append" => self.ask(&format!("push {key} {value}")).map(|_| quoted(value))?,
                _ => list(&self.ask(&format!("get {key}"))?),
            };
            results.push(format!("[\"{f}\", \"{key}\", {result}]"));
        }
        self.ask("commit")?;
        Ok(format!(", \"value\": [{}]", results.join(", ")))
    }

    fn watch(&mut self, request: &str) -> Result<String, Error> {
        let from = field(request, "from");
        self.ask(&format!("watch {}", if from.is_empty() { "0" } else { from }))?;
        answer(request, "ok", &format!(", \"duplicates\": {}", has("duplicates")));
        loop {
            let line = self.line()?;
            let [_, key, revision, value] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let value = if value.is_empty() { "null".to_owned() } else { quoted(value) };
            let number = if has("numbered-changes") { format!(", \"revision\": {revision}") } else { String::new() };
            answer(request, "change", &format!(", \"key\": \"{key}\", \"value\": {value}{number}"));
        }
    }
}

fn quoted(text: &str) -> String {
    let escape = |c: char| if c.is_ascii_alphanumeric() { c.to_string() } else { format!("\\u{:04x}", u32::from(c)) };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn list(values: &[String]) -> String {
    format!("[{}]", values.iter().map(|value| quoted(value)).collect::<Vec<_>>().join(", "))
}

fn answer(request: &str, kind: &str, fields: &str) {
    match field(request, "session") {
        "" => println!("{{\"type\": \"{kind}\"{fields}}}"),
        session => println!("{{\"session\": {session}, \"type\": \"{kind}\"{fields}}}"),
    }
}

fn serve(request: &str) {
    let model = env::args().nth(1).unwrap();
    match Connection::open(field(request, "host")).and_then(|mut server| server.perform(&model, request)) {
        Ok(fields) => answer(request, "ok", &fields),
        Err(Error::Fail(why)) => answer(request, "fail", &format!(", \"error\": {}", quoted(&why))),
        Err(Error::Unknown(why)) => answer(request, "unknown", &format!(", \"error\": {}", quoted(&why))),
    }
}

fn main() {
    eprintln!("the client has started");
    for request in io::stdin().lines().map(Result::unwrap) {
        if has("chatters") {
            println!("connecting");
        }
        match (field(&request, "f"), field(&request, "session")) {
            ("close", _) => answer(&request, "ok", ""),
            (_, "") => serve(&request),
            _ => _ = thread::spawn(move || serve(&request)),
        }
    }
}
