//! The loop of the program, and a thread for each writer.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;
use std::{env, thread};

use crate::protocol::{Call, Found, Line};
use crate::{Engine, Result, read};

/// The program for an engine. It exits with code 2 after wrong arguments or a wrong request.
pub fn main<E: Engine>() -> ExitCode {
    let Err(error) = serve::<E>() else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::from(2)
}

/// Reports that something has happened in the engine, such as `flush`. Any thread may call it.
pub fn event(name: &str) {
    print(&Line::Event(name.to_owned()));
}

/// One write for each line, so that no other output gets into it.
fn print(line: &Line) {
    let text = serde_json::to_string(line).expect("numbers and texts can be encoded") + "\n";
    io::stdout().write_all(text.as_bytes()).expect("standard output is open");
}

fn reply(writer: u64, result: Result<Option<Found>>) {
    print(&Line::Done(writer, result.map_err(|error| error.to_string())));
}

fn serve<E: Engine>() -> Result {
    let [_, path, settings] = &env::args().collect::<Vec<_>>()[..] else {
        return Err("expected two arguments: the path of the database, and the settings in JSON".into());
    };
    let settings = serde_json::from_str(settings).map_err(|error| format!("wrong settings: {error}"))?;
    let mut requests = serde_json::Deserializer::from_reader(io::stdin().lock()).into_iter::<(u64, Call)>();
    while let Some((writer, call)) = requests.next().transpose()? {
        let opened = if let Call::Open = call { E::open(path, &settings) } else { Err("it is closed".into()) };
        match opened {
            Ok(engine) => {
                reply(writer, Ok(None));
                let closer = dispatch(&engine, &mut requests)?;
                let closed = engine.close();
                match closer {
                    Some(writer) => reply(writer, closed.map(|()| None)),
                    None => closed?,
                }
            }
            Err(error) => reply(writer, Err(error)),
        }
    }
    Ok(())
}

/// Passes calls to the threads, until the input ends or a writer asks to close the database.
fn dispatch(
    engine: &impl Engine,
    requests: impl Iterator<Item = serde_json::Result<(u64, Call)>>,
) -> Result<Option<u64>> {
    thread::scope(|scope| {
        let mut threads = BTreeMap::new();
        for request in requests {
            let (writer, call) = request?;
            if let Call::Close = call {
                return Ok(Some(writer));
            }
            let start = || {
                let (sender, calls) = mpsc::channel();
                scope.spawn(move || calls.iter().for_each(|call| reply(writer, execute(engine, writer, call))));
                sender
            };
            threads.entry(writer).or_insert_with(start).send(call)?;
        }
        Ok(None)
    })
}

fn execute(engine: &impl Engine, writer: u64, call: Call) -> Result<Option<Found>> {
    match call {
        Call::Open | Call::Close => Err("it is open".into()),
        Call::Commit(transaction) => engine.commit(&transaction.batch()).map(|()| None),
        Call::Maintain(choice) => engine.maintain(writer, choice).map(|()| None),
        Call::Read { all, hold_us, choice } => {
            let writer = (!all).then_some(writer);
            read::examine(&mut engine.snapshot(writer)?, writer, Duration::from_micros(hold_us), choice).map(Some)
        }
    }
}
