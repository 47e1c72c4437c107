//! The table of system calls. The dispatch of a call, its line in the trace and the page of supported calls all come
//! from its row.
//!
//! | file | contents |
//! |---|---|
//! | `calls` | the rows |
//! | `arguments` | the types of arguments: how each is taken from its register, and how it is shown |
//! | `page` | `system-calls.md`, and the test that keeps it current |

mod arguments;
mod calls;
#[cfg(test)]
mod page;

use arguments::{Naming, Traced};
pub(crate) use calls::dispatch;
use loader::Memory;

use crate::abi::errno::{self, ERESTARTNOINTR, ERESTARTSYS};
use crate::abi::{Fd, Ptr, Result, Sysno};
use crate::paths::PathArg;

/// How much of a call is simulated.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Support {
    /// The call behaves as it does on Linux for a process without privileges.
    Full,
    /// The row's note says what is missing. A missing operation or flag is declined.
    Partial,
    /// The call fails as it would on a kernel or in a container that lacks it, and the report of the run lists it.
    Declined,
    /// Like `Declined`, but the report omits it. Common runtimes try the call at each start, and work without it.
    Probed,
}

/// What is known at run time about the type of a parameter.
struct Parameter {
    /// Formats the argument for the trace.
    show: fn(&Traced) -> String,
    /// How the argument names a file, if it does.
    naming: Option<Naming>,
}

struct Row {
    call: Sysno,
    parameters: &'static [Parameter],
    #[cfg_attr(not(test), expect(dead_code, reason = "only the page shows it"))]
    support: Support,
    #[cfg_attr(not(test), expect(dead_code, reason = "only the page shows it"))]
    note: &'static str,
}

/// The types that a handler can return, and their conversion to the value of the result register.
trait Returned {
    fn register(self) -> usize;
}

impl Returned for () {
    fn register(self) -> usize {
        0
    }
}

impl Returned for Fd {
    fn register(self) -> usize {
        self.0 as usize
    }
}

macro_rules! returned_numbers {
    ($($number:ty),*) => {$(
        impl Returned for $number {
            fn register(self) -> usize {
                self as usize
            }
        }
    )*};
}

returned_numbers!(usize, u64, i32, u32);

/// Defines `SECTIONS` and `dispatch`. A row is a note, a level of [`Support`], the call with its typed parameters, and
/// the expression that answers it. That expression may use the parameters, and the thread under the given name.
macro_rules! table {
    ($thread:ident; $($title:literal {$(
        $(#[doc = $note:literal])*
        $support:ident $call:ident($($parameter:ident: $kind:ty),*) => $handler:expr;
    )*})*) => {
        /// The rows, below the titles of their groups.
        pub(super) static SECTIONS: &[(&str, &[Row])] = &[$(($title, &[$(Row {
            call: Sysno::$call,
            parameters: &[$(Parameter { show: <$kind as Argument>::show, naming: <$kind as Argument>::NAMING }),*],
            support: Support::$support,
            note: concat!($($note),*),
        }),*])),*];

        /// Performs a system call. One without a row is declined with `ENOSYS`. None ever reaches the host.
        pub(crate) async fn dispatch($thread: &Thread, call: Sysno, registers: [usize; 6]) -> Result {
            match call {
                $($(Sysno::$call => {
                    let [$($parameter,)* ..] = registers;
                    $(let $parameter = <$kind>::decode($parameter);)*
                    let result: Result<_> = $handler;
                    let result = result.map(Returned::register);
                    match Support::$support {
                        Support::Declined => result.map_err(|error| decline(call, error)),
                        _ => result,
                    }
                })*)*
                _ => Err(decline(call, ENOSYS)),
            }
        }
    };
}
use table;

fn rows() -> impl Iterator<Item = &'static Row> {
    calls::SECTIONS.iter().flat_map(|(_, rows)| *rows)
}

/// The names of the calls that have a row.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    rows().map(|row| row.call.name())
}

/// The files that the arguments of a call name. For a descriptor alone, the path is null.
pub(crate) fn files_in(call: Sysno, registers: [usize; 6]) -> Vec<PathArg> {
    let parameters = rows().find(|row| row.call == call).map_or(&[][..], |row| row.parameters);
    let naming = |index: usize| parameters.get(index).and_then(|parameter| parameter.naming);
    let descriptor = |index: usize| Fd(registers[index] as i32);
    let file_at = |index: usize| match naming(index)? {
        // As in openat(2), a descriptor before a path is only the directory in which that path begins.
        Naming::Descriptor if naming(index + 1) == Some(Naming::Path) => None,
        Naming::Descriptor => Some(PathArg { at: descriptor(index), path: Ptr::NULL }),
        Naming::Path => {
            let follows_descriptor = index > 0 && naming(index - 1) == Some(Naming::Descriptor);
            let at = if follows_descriptor { descriptor(index - 1) } else { Fd::CWD };
            Some(PathArg { at, path: Ptr::new(registers[index]) })
        }
    };
    (0..parameters.len()).filter_map(file_at).collect()
}

/// A call as strace shows it, such as `openat(AT_FDCWD, "data", O_RDONLY, 0) = -1 ENOENT (No such file or directory)`.
/// The memory is read after the call, so it has the results.
#[cold]
pub(crate) fn describe(memory: Memory, call: Sysno, registers: [usize; 6], result: Result) -> String {
    let show = |(index, parameter): (usize, &Parameter)| (parameter.show)(&Traced { memory, registers, index, result });
    let arguments = match rows().find(|row| row.call == call) {
        Some(row) => row.parameters.iter().enumerate().map(show).collect(),
        None => vec!["...".to_owned()],
    };
    let result = match result {
        Ok(address) if matches!(call, Sysno::mmap | Sysno::mremap | Sysno::brk | Sysno::shmat) => {
            format!("{address:#x}")
        }
        Ok(value) => (value as isize).to_string(),
        Err(ERESTARTSYS | ERESTARTNOINTR) => "? (interrupted by a signal)".to_owned(),
        Err(error) => format!("-1 {}", errno::describe(error)),
    };
    format!("{call}({}) = {result}", arguments.join(", "))
}

#[cfg(test)]
mod tests {
    use seedbed_core::observation::families::family_of;

    /// Linux names a variant by adding letters to the name of the original, so a row that lacks its family is found.
    #[test]
    fn each_variant_of_a_call_is_in_its_family() {
        let names = Vec::from_iter(super::names());
        for name in &names {
            let family = family_of(name);
            assert!(family.iter().all(|member| names.contains(&&**member) && family_of(member) == family), "{name}");
            for before in ["", "f", "l", "p", "t", "v", "newf", "clock_"] {
                for after in ["", "at", "at2", "v", "v2", "x", "1", "2", "3", "4", "6", "64"] {
                    let variant = format!("{before}{name}{after}");
                    // `fsync` acts on one file, and `sync` on all.
                    let is_variant = names.contains(&&*variant) && variant != "fsync";
                    assert!(!is_variant || family.contains(&variant), "{variant} is not in the family of {name}");
                }
            }
        }
    }
}
