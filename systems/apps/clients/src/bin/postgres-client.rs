//! A client of PostgreSQL, which keeps each key in a row. It uses simple queries of the protocol 3.0, without a
//! password.

use std::io;

use clients::{Connection, Session};

const PROTOCOL: [u8; 4] = [0, 3, 0, 0];

fn main() {
    clients::run::<Postgres>();
}

struct Postgres(Connection);

impl Postgres {
    /// Sends a message, and reads until the server is ready again. Returns the only column of the last row, if any.
    fn exchange(&mut self, tag: &[u8], body: &[u8]) -> io::Result<String> {
        /// The number of columns, and the length of the first.
        const ROW_HEADER: usize = 6;
        self.0.send([tag, &(4 + body.len() as u32).to_be_bytes(), body].concat())?;
        let mut value = String::new();
        loop {
            let tag = self.0.bytes(1)?[0];
            let len = self.0.length()?;
            let body = self.0.bytes(len - 4)?;
            match tag {
                b'D' => value = String::from_utf8_lossy(&body[ROW_HEADER..]).into_owned(),
                b'E' => {
                    let message = body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(b"M"));
                    return Err(io::Error::other(String::from_utf8_lossy(message.unwrap_or_default())));
                }
                b'Z' => return Ok(value),
                _ => {}
            }
        }
    }

    fn query(&mut self, sql: &str) -> io::Result<String> {
        self.exchange(b"Q", format!("{sql}\0").as_bytes())
    }

    /// Inserts a row, or else sets its value to an expression.
    fn upsert(&mut self, key: &str, value: &str, new: &str) -> io::Result<String> {
        self.query(&format!("INSERT INTO kv VALUES ('{key}', '{value}') ON CONFLICT (key) DO UPDATE SET value = {new}"))
    }
}

impl Session for Postgres {
    fn open(connection: Connection) -> io::Result<Postgres> {
        let mut postgres = Postgres(connection);
        postgres.exchange(b"", &[&PROTOCOL[..], b"user\0postgres\0\0"].concat())?;
        postgres.query("CREATE TABLE IF NOT EXISTS kv (key text PRIMARY KEY, value text)").map(|_| postgres)
    }

    fn get(&mut self, key: &str) -> io::Result<String> {
        self.query(&format!("SELECT value FROM kv WHERE key = '{key}'"))
    }

    fn set(&mut self, key: &str, value: &str) -> io::Result<()> {
        self.upsert(key, value, "excluded.value").map(drop)
    }

    fn append(&mut self, key: &str, value: &str) -> io::Result<bool> {
        self.upsert(key, value, "kv.value || excluded.value").map(|_| true)
    }
}
