//! A server of lines on `std::net`.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

/// Answers each line with that of `execute`, in a thread for each connection.
pub fn serve(execute: impl Fn(&str) -> String + Sync) -> io::Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", store::PORT))?;
    thread::scope(|scope| {
        loop {
            let (stream, peer) = listener.accept()?;
            let execute = &execute;
            scope.spawn(move || converse(&stream, execute).unwrap_or_else(|error| eprintln!("{peer}: {error}")));
        }
    })
}

/// The next line, without its end. A line that the end of the stream cuts short is none.
pub fn read_line(reader: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut line = String::new();
    reader.read_line(&mut line)?;
    Ok((line.pop() == Some('\n')).then_some(line))
}

fn converse(mut stream: &TcpStream, execute: impl Fn(&str) -> String) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    while let Some(request) = read_line(&mut reader)? {
        stream.write_all((execute(&request) + "\n").as_bytes())?;
    }
    Ok(())
}
