//! The two protocols in which a request is a line of words.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;
use std::{env, fs, thread};

use crate::data::{self, Reply, Session, bytes};
use crate::quirks;

#[derive(Clone, Copy, PartialEq)]
pub enum Dialect {
    Lines,
    Redis,
}

pub fn serve(stream: &TcpStream, dialect: Dialect) -> io::Result<()> {
    let mut password = env::var("PASSWORD").ok();
    let mut session = Session::default();
    for line in BufReader::new(stream).lines() {
        let line = match dialect {
            Dialect::Lines => line?,
            Dialect::Redis => line?.replacen("SET", "put", 1).to_lowercase(),
        };
        let words = Vec::from_iter(line.split(' '));
        let reply = match (words.as_slice(), crate::leader().filter(|_| !data::is_local(words[0]))) {
            _ if data::hangs_up(&words) => break,
            _ if password.take_if(|password| *password == line).is_some() => "WELCOME session-7\n".to_owned(),
            _ if password.is_some() => "ERROR no password\n".to_owned(),
            (["watch", from], _) => return crate::changes::watch(from, |line| send_change(stream, line)),
            (["compact"], _) if quirks::now("ignores-compact") => continue,
            (["compact"], _) => encode(Reply::Ok, dialect),
            ([_, "k002", ..], Some(_)) if quirks::now("followers-refuse-one-key") => encode(Reply::Refused, dialect),
            (["leader"], _) => format!("LEADER {}\n", fs::read_to_string("/leader")?),
            (_, Some(_)) if data::is_refused_by_follower(words[0]) => encode(Reply::Refused, dialect),
            (_, Some(_)) if quirks::now("followers-are-silent") => continue,
            (_, Some(leader)) if dialect == Dialect::Redis => format!("-MOVED {leader}\r\n"),
            (_, Some(leader)) => format!("MOVED {leader}\n"),
            (["assign", key, value], _) if quirks::now("hides-unanswered-writes") => {
                crate::changes::publish(key, value);
                break;
            }
            (words, _) => encode(session.execute(words), dialect),
        };
        if !send(stream, &bytes(&reply))? {
            break;
        }
    }
    Ok(())
}

fn send_change(stream: &TcpStream, line: &str) -> io::Result<()> {
    if send(stream, &bytes(line))? { Ok(()) } else { Err(io::ErrorKind::ConnectionAborted.into()) }
}

fn encode(reply: Reply, dialect: Dialect) -> String {
    match (dialect, reply) {
        (Dialect::Lines, Reply::Values(values)) if quirks::now("binary") => {
            values.iter().map(|value| format!("{}{value}", char::from(value.len() as u8))).collect::<String>()
                + "\0END\n"
        }
        (Dialect::Lines, Reply::Values(values)) => format!("VALUES {} END\n", values.join(" ")),
        (Dialect::Lines, Reply::Sum(sum)) => format!("SUM {sum}\n"),
        (Dialect::Lines, Reply::Empty) => "EMPTY\n".to_owned(),
        (Dialect::Lines, Reply::Ok) => "OK\n".to_owned(),
        (Dialect::Lines, Reply::No) => "NO\n".to_owned(),
        (Dialect::Lines, Reply::Refused) => "BUSY\n".to_owned(),
        (Dialect::Lines, Reply::Error(why)) => format!("ERROR {why}\n"),
        (Dialect::Redis, Reply::Values(values)) if !values.is_empty() => {
            format!("${}\r\n{}\r\n", values.concat().chars().count(), values.concat())
        }
        (Dialect::Redis, Reply::Values(_) | Reply::Empty) => "$-1\r\n".to_owned(),
        (Dialect::Redis, Reply::Sum(sum)) => format!(":{sum}\r\n"),
        (Dialect::Redis, Reply::Ok) => "+OK\r\n".to_owned(),
        (Dialect::Redis, Reply::No) => ":0\r\n".to_owned(),
        (Dialect::Redis, Reply::Refused) => "-LOADING\r\n".to_owned(),
        (Dialect::Redis, Reply::Error(why)) => format!("-ERR {why}\r\n"),
    }
}

/// Writes a reply of any protocol. Returns whether the connection stays open.
pub fn send(mut stream: &TcpStream, reply: &[u8]) -> io::Result<bool> {
    if quirks::now("half-replies") {
        return stream.write_all(&reply[..reply.len() / 2]).map(|()| false);
    } else if quirks::now("loses-replies") {
        return Ok(false);
    } else if quirks::now("replies-late") {
        thread::sleep(Duration::from_millis(1100));
    }
    if quirks::now("dribbles") {
        stream.set_nodelay(true)?;
        for piece in reply.chunks(3) {
            stream.write_all(piece)?;
            thread::sleep(Duration::from_micros(300));
        }
    } else if quirks::now("replies-twice") {
        stream.write_all(&reply.repeat(2))?;
    } else {
        stream.write_all(reply)?;
    }
    if quirks::now("closes-unannounced") {
        thread::sleep(Duration::from_millis(30));
        return Ok(false);
    }
    Ok(true)
}
