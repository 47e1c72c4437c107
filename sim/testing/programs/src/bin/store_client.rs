//! A client program for `store`. It reads requests as lines of JSON, sends them as commands to port 7000, and prints
//! each answer as a line of JSON:
//!
//! ```text
//! request  {"f":"read","host":"server-0","key":"k000"}
//! command  get k000
//! reply    VALUES v1 END
//! answer   {"type": "ok", "value": "v1"}
//! ```
//!
//! The field `f` names the operation. The first argument is the model, such as `register`. These options may follow:
//!
//! | option | effect |
//! |---|---|
//! | `revisions` | uses the commands for registers with revisions |
//! | `numbered-replies`, `numbered-changes` | includes the revisions in answers, or in the notifications of a watch |
//! | `duplicates` | declares that a watch may repeat notifications |
//! | `chatters`, `wrong-field` | breaks the protocol by printing other text, or by misnaming `value` |

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::{env, process, thread};

/// The further fields of an answer. Each has a name, and a value that is already encoded as JSON.
type Fields = Vec<(String, String)>;

fn has_option(option: &str) -> bool {
    env::args().any(|arg| arg == option)
}

/// The text of a field of a request, or `""` if it is absent.
///
/// This needs no JSON parser, because a request has at most one list, and its strings have no escapes or punctuation.
fn field<'r>(request: &'r str, name: &str) -> &'r str {
    let Some((_, rest)) = request.split_once(&format!("\"{name}\":")) else { return "" };
    let end = if rest.starts_with('[') { rest.rfind(']').map(|bracket| bracket + 1) } else { rest.find([',', '}']) };
    rest[..end.unwrap_or(0)].trim_matches('"')
}

enum Error {
    /// The operation has certainly had no effect.
    Fail(String),
    /// The operation may or may not have taken effect.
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

    /// Reads a line of the server. Each byte becomes one character, because a defect may damage the encoding.
    fn read_line(&mut self) -> Result<String, Error> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line)?;
        let line: String = line.into_iter().map(char::from).collect();
        match line.strip_suffix('\n') {
            None => Err(Error::Unknown("the connection was closed".to_owned())),
            Some(refusal @ ("BUSY" | "CANCELLED")) => Err(Error::Fail(refusal.to_owned())),
            // The client cannot classify this reply, so it exits with an error.
            Some(error) if error.starts_with("ERROR") => {
                eprintln!("{error}");
                process::exit(1)
            }
            Some(line) => Ok(line.to_owned()),
        }
    }

    /// Sends a command and follows redirects. Returns the words of the reply, without keywords such as `VALUES`.
    fn ask(&mut self, command: &str) -> Result<Vec<String>, Error> {
        self.0.get_mut().write_all(format!("{}\n", command.trim_end()).as_bytes())?;
        let line = self.read_line()?;
        if let Some(leader) = line.strip_prefix("MOVED ") {
            *self = Connection::open(leader)?;
            return self.ask(command);
        }

        let is_keyword = |word: &&str| ["", "VALUES", "END", "SUM", "EMPTY", "OK"].contains(word);
        Ok(line.split(' ').filter(|word| !is_keyword(word)).map(str::to_owned).collect())
    }

    /// Performs a request, and returns the further fields of the answer `ok`.
    fn perform(&mut self, model: &str, request: &str) -> Result<Fields, Error> {
        match field(request, "f") {
            "txn" => self.transaction(field(request, "value")),
            "watch" => self.watch(request),
            "command" => self.custom_command(request),
            "contents" => self.dump_custom_keys(),
            operation => self.single_command(model, operation, request),
        }
    }

    /// Performs an operation that corresponds to one command of the server.
    fn single_command(&mut self, model: &str, operation: &str, request: &str) -> Result<Fields, Error> {
        let command = command_for(model, operation);
        let words = [command, field(request, "key"), field(request, "old"), field(request, "value")];
        let present_words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
        let reply = self.ask(&present_words.join(" "))?;

        // Besides its values, a reply can have words of the form `NAME=NUMBER`.
        let mut fields = Fields::new();
        let mut values = Vec::new();
        for word in reply {
            match word.split_once('=') {
                Some((name, number)) if has_option("numbered-replies") => {
                    fields.push((name.into(), number.into()));
                    // A write gets only `revision=N`, which is also the key's new version. `look` gets both numbers.
                    if command != "look" {
                        fields.push(("version".into(), number.into()));
                    }
                }
                Some(_) => {}
                None => values.push(word),
            }
        }

        let name = if has_option("wrong-field") { "result" } else { "value" };
        fields.push((name.into(), encode_result(model, operation, &values)));
        Ok(fields)
    }

    /// Appends a number to one of the keys `c0` to `c2`, which the model does not use.
    fn custom_command(&mut self, request: &str) -> Result<Fields, Error> {
        let seed: u32 = field(request, "seed").parse().unwrap();
        let command = format!("push c{} {}", seed % 3, seed % 1000);
        self.ask(&command)?;
        Ok(vec![("value".into(), format!("\"{command}\""))])
    }

    fn dump_custom_keys(&mut self) -> Result<Fields, Error> {
        let mut lines = Vec::new();
        for key in ["c0", "c1", "c2"] {
            let values = self.ask(&format!("get {key}"))?;
            lines.push(format!("{key}: {}", values.join(" ")));
        }
        Ok(vec![("value".into(), json_list(&lines))])
    }

    /// Performs steps such as `[["append","k000","v1"],["r","k001",null]]` in one transaction.
    fn transaction(&mut self, steps: &str) -> Result<Fields, Error> {
        self.ask("begin")?;
        let mut results = Vec::new();
        for step in steps.replace('"', "").trim_matches(['[', ']']).split("],[") {
            let [operation, key, value] = step.split(',').collect::<Vec<_>>()[..] else { panic!("{step}") };
            let result = if operation == "append" {
                self.ask(&format!("push {key} {value}"))?;
                json_string(value)
            } else {
                let values = self.ask(&format!("get {key}"))?;
                json_list(&values)
            };
            results.push(format!("[\"{operation}\", \"{key}\", {result}]"));
        }
        self.ask("commit")?;
        Ok(vec![("value".into(), format!("[{}]", results.join(", ")))])
    }

    /// Starts a watch, and prints a notification for each change. It returns only with an error.
    fn watch(&mut self, request: &str) -> Result<Fields, Error> {
        let from = match field(request, "from") {
            "" => "0",
            revision => revision,
        };
        self.ask(&format!("watch {from}"))?;
        answer(request, "ok", vec![("duplicates".into(), has_option("duplicates").to_string())]);

        loop {
            let line = self.read_line()?;
            // A notification has a keyword, the key, the revision and the new value, which is empty for a deletion.
            let [_, key, revision, value] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let value = if value.is_empty() { "null".to_owned() } else { json_string(value) };
            let mut fields: Fields = vec![("key".into(), format!("\"{key}\"")), ("value".into(), value)];
            if has_option("numbered-changes") {
                fields.push(("revision".into(), revision.into()));
            }
            answer(request, "change", fields);
        }
    }
}

/// The command of the server that performs an operation of the model.
fn command_for<'a>(model: &str, operation: &'a str) -> &'a str {
    match operation {
        "read" | "get" if has_option("revisions") => "look",
        "write" | "put" if has_option("revisions") => "assign",
        "read" if model == "counter" => "sum",
        "read" => "get",
        "write" => "put",
        "delete" => "erase",
        "append" | "add" | "enqueue" => "push",
        "dequeue" => "pop",
        "acquire" => "lock",
        "release" => "unlock",
        // This includes a whole command with its arguments, which a scenario can give as the `call` of a step.
        other => other,
    }
}

/// Encodes the values of a reply as the JSON that the model expects for this operation.
fn encode_result(model: &str, operation: &str, values: &[String]) -> String {
    // A step of a scenario can give a whole command, such as `get k000`, as its operation. An empty reply to that is an
    // empty list, whereas for an operation of the model it means that there is no value.
    let is_whole_command = operation.contains(' ');
    match (model, values) {
        (_, []) if !is_whole_command => "null".to_owned(),
        (_, [word]) if word == "NO" => "false".to_owned(),
        ("counter", [sum]) if operation == "read" => sum.clone(),
        ("register" | "queue", [value]) => json_string(value),
        ("kv", _) if operation == "get" => json_string(&values.concat()),
        _ => json_list(values),
    }
}

fn json_string(text: &str) -> String {
    let escape = |c: char| if c.is_ascii_alphanumeric() { c.to_string() } else { format!("\\u{:04x}", u32::from(c)) };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn json_list(values: &[String]) -> String {
    format!("[{}]", values.iter().map(|value| json_string(value)).collect::<Vec<_>>().join(", "))
}

/// Prints an answer, with the session of the request if it has one.
fn answer(request: &str, kind: &str, fields: Fields) {
    let fields: String = fields.iter().map(|(name, value)| format!(", \"{name}\": {value}")).collect();
    match field(request, "session") {
        "" => println!("{{\"type\": \"{kind}\"{fields}}}"),
        session => println!("{{\"session\": {session}, \"type\": \"{kind}\"{fields}}}"),
    }
}

/// Performs one request on a new connection, and answers it.
fn serve(request: &str) {
    let model = env::args().nth(1).unwrap();
    match Connection::open(field(request, "host")).and_then(|mut server| server.perform(&model, request)) {
        Ok(fields) => answer(request, "ok", fields),
        Err(Error::Fail(why)) => answer(request, "fail", vec![("error".into(), json_string(&why))]),
        Err(Error::Unknown(why)) => answer(request, "unknown", vec![("error".into(), json_string(&why))]),
    }
}

fn main() {
    eprintln!("the client has started");
    for request in io::stdin().lines().map(Result::unwrap) {
        if has_option("chatters") {
            println!("connecting");
        }
        match (field(&request, "f"), field(&request, "session")) {
            ("close", _) => answer(&request, "ok", Fields::new()),
            (_, "") => serve(&request),
            // The requests of different sessions run concurrently.
            _ => _ = thread::spawn(move || serve(&request)),
        }
    }
}
