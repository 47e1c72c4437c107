//! Runs random scripts of system calls, and prints each call with its result.
//!
//! `differential linux|simulated FAMILY FIRST END [STEP]...` runs the scripts from `FIRST` to before `END`,
//! without the given steps. A script follows from its number and from the results so far. Nothing is printed that may
//! differ between two correct kernels.

/// Makes a call of the C library, and gives its [`Outcome`].
macro_rules! sys {
    ($name:ident($($argument:expr),* $(; $($variadic:expr),*)?)) => {
        // SAFETY: each pointer that a step passes is to a live value of the length that it passes.
        crate::script::outcome(unsafe { libc::$name($($argument as _),* $($(, $variadic)*)?) } as i64)
    };
}

/// Constants of the C library with their names.
macro_rules! named {
    ($($name:ident),*) => { [$((libc::$name as i32, stringify!($name))),*] };
}

mod addressed;
mod files;
mod mappings;
mod paths;
mod script;
mod signals;
mod sockets;
mod streams;

use script::Script;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [kernel, family, numbers @ ..] = &arguments[..] else { panic!("expected a kernel and a family of scripts") };
    let numbers: Vec<u64> = numbers.iter().map(|number| number.parse().expect("a number")).collect();
    // Inherited descriptors would shift the numbers of new ones.
    (3..256).for_each(|descriptor| _ = sys!(close(descriptor)));
    for number in numbers[0]..numbers[1] {
        let mut script = Script::new(number, kernel == "linux", &numbers[2..]);
        match &**family {
            "files" => files::run(&mut script),
            "streams" => streams::run(&mut script),
            "unix" => addressed::run_unix(&mut script),
            "udp" | "udp4" => addressed::run_udp(&mut script, family == "udp"),
            "signals" => signals::run(&mut script),
            "mappings" => mappings::run(&mut script),
            other => panic!("there is no family {other}"),
        }
        println!("{}end", script.finish());
    }
}
