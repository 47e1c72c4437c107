//! The goroutines of a process and their stacks, which are read from its memory without help from its runtime.

use std::time::Duration;

use crate::arch::registers::{R14, RAX, RIP};
use crate::elf::Frame;
use crate::elf::go::{FunctionTable, StatusFields};
use crate::space::AddressSpace;
use crate::thread::Context;

// The offsets in words of `stack.lo`, `stack.hi`, `sched.sp` and `sched.pc` in `g`, the runtime's descriptor of a
// goroutine. They have not changed since before Go 1.18.
const STACK_LOW: usize = 0;
const STACK_HIGH: usize = 1;
const SAVED_STACK: usize = 7;
const SAVED_INSTRUCTION: usize = 8;

/// The most goroutines that are read.
const MAX_GOROUTINES: usize = 100_000;

/// The words of a `g` after `atomicstatus` within which `gopc` lies.
const CREATOR_WITHIN: usize = 32;

/// `_Gscan`: the bit of `atomicstatus` that is set while the garbage collector scans the stack.
const SCANNED: u32 = 0x1000;

/// A goroutine of a process.
#[derive(Clone, Debug)]
pub struct Goroutine {
    /// Its number and its state.
    pub status: GoroutineStatus,
    /// Its frames, innermost first.
    pub frames: Vec<Frame>,
    /// The `go` statement that has started it. The main goroutine has none.
    pub created_at: Option<Frame>,
}

/// What Go prints in the first line of a goroutine's traceback.
#[derive(Clone, Copy, Debug)]
pub struct GoroutineStatus {
    /// The number of the goroutine, counting from 1.
    pub id: u64,
    /// `runnable`, `running`, `syscall` or `waiting`.
    pub state: &'static str,
    /// A reading of the monotonic clock, in nanoseconds, since which it has not run, if one is known: see
    /// [`AddressSpace::mark_waiting_goroutines`].
    pub waiting_since: Option<u64>,
}

impl AddressSpace {
    /// The goroutines; none unless the executable is a Go program. `threads` are those of the process, which have the
    /// registers of the goroutines that are running.
    pub fn goroutines(&self, threads: &[&Context]) -> Vec<Goroutine> {
        let Some(text) = self.texts.first() else { return Vec::new() };
        let Some(table) = FunctionTable::of(&text.file) else { return Vec::new() };

        let mut readable = Vec::new();
        let mut contexts = Vec::new();
        for (g, status) in self.living_goroutines() {
            if let Some(context) = self.context_of(g, threads, &table) {
                readable.push((g, status));
                contexts.push(context);
            }
        }

        let backtraces = self.backtraces(&Vec::from_iter(&contexts));
        let mut goroutines = Vec::new();
        for ((g, status), frames) in readable.into_iter().zip(backtraces) {
            goroutines.push(Goroutine { status, frames, created_at: self.creator_of(g, &table) });
        }
        goroutines
    }

    /// The registers with which the backtrace of the `g` at an address begins. They are those of the thread that is on
    /// its stack, or else those that the scheduler has saved.
    fn context_of(&self, g: usize, threads: &[&Context], table: &FunctionTable<'_>) -> Option<Context> {
        let fields: [usize; SAVED_INSTRUCTION + 1] = self.memory().read(g).ok()?;
        let stack = fields[STACK_LOW]..fields[STACK_HIGH];
        if let Some(running) = threads.iter().find(|thread| stack.contains(&thread.stack())) {
            return Some(Context::clone(running));
        }

        // The saved instruction is a return address, unless the goroutine has not begun yet. The backtrace needs an
        // address in the call that precedes it.
        let saved = fields[SAVED_INSTRUCTION];
        let (_, linked) = self.locate(saved)?;
        let has_begun = table.function_at(linked)?.addresses.start != linked;
        let instruction = if has_begun { saved - 1 } else { saved };
        Some(Context::new(instruction, fields[SAVED_STACK], 0))
    }

    /// The numbers and the states of the goroutines. This is much cheaper than [`AddressSpace::goroutines`].
    pub fn goroutine_statuses(&self) -> Vec<GoroutineStatus> {
        self.living_goroutines().map(|(_, status)| status).collect()
    }

    /// Writes this reading of the monotonic clock to the field `waitsince` of each waiting goroutine, unless that is
    /// already set.
    ///
    /// Go's garbage collector does the same for the line `[chan receive, 5 minutes]` of a traceback, and the scheduler
    /// clears the field whenever it runs the goroutine. The runtime has no other use for it.
    pub fn mark_waiting_goroutines(&self, now_ns: u64) {
        let Some(fields) = self.status_fields() else { return };
        for (g, status) in self.living_goroutines() {
            if status.state == "waiting" && status.waiting_since.is_none() {
                // The field has just been read, so its address is valid.
                _ = self.memory().write(g + fields.waiting_since, now_ns);
            }
        }
    }

    /// Turns a call of `os.Exit(0)` by the main goroutine into one of `time.Sleep`, so that the other goroutines go on.
    /// The thread must be at the [first instruction](crate::TestEvent::Exit) of that function. Returns false,
    /// and changes nothing, for any other goroutine or exit code.
    ///
    /// Both functions take one integer, so the runtime sees an ordinary call. The caller must end the process before
    /// the sleep is over.
    pub fn sleep_instead_of_exit(&self, thread: &mut Context, duration: Duration) -> bool {
        let sleep = self.texts.first().and_then(|text| text.loaded_address(text.file.go_sites()?.sleep?));
        // Go passes the first argument in rax, and the main goroutine has the number 1.
        let is_successful_exit = thread.registers.general[RAX] == 0 && self.running_goroutine(thread) == Some(1);
        if !is_successful_exit {
            return false;
        }
        let Some(sleep) = sleep else { return false };

        thread.registers.general[RAX] = duration.as_nanos() as usize;
        thread.registers.general[RIP] = sleep;
        true
    }

    /// The number of the goroutine that a thread is running. `None` if the executable is not a Go program, or the
    /// thread is on a stack of the runtime.
    pub fn running_goroutine(&self, thread: &Context) -> Option<u64> {
        // Go code keeps its `g` in this register. In other code, the bounds of the stack do not match.
        let g = thread.registers.state()[R14];
        let status = self.status_at(g)?;
        let stack: [usize; STACK_HIGH + 1] = self.memory().read(g).ok()?;
        let is_on_its_stack = (stack[STACK_LOW]..stack[STACK_HIGH]).contains(&thread.stack());
        // The runtime's own stacks have a `g` with the number 0.
        (is_on_its_stack && status.id > 0).then_some(status.id)
    }

    fn status_fields(&self) -> Option<StatusFields> {
        self.texts.first()?.file.go_sites()?.status_fields
    }

    /// Reads the `g` at an address. `None` if its goroutine has ended; the `g` then stays in the runtime's list until
    /// it is used again.
    fn status_at(&self, g: usize) -> Option<GoroutineStatus> {
        let fields = self.status_fields()?;
        let status: u32 = self.memory().read(g.checked_add(fields.state)?).ok()?;
        let state = match status & !SCANNED {
            // `_Gidle`, `_Gdead` and `_Gdeadextra`.
            0 | 6 | 11 => return None,
            // `_Grunnable` and `_Gpreempted`.
            1 | 9 => "runnable",
            // `_Grunning` and `_Gcopystack`.
            2 | 8 => "running",
            3 => "syscall",
            _ => "waiting",
        };
        let [id, _schedlink, since]: [u64; 3] = self.memory().read(g.checked_add(fields.id)?).ok()?;
        let waiting_since = (state == "waiting" && since != 0).then_some(since);
        Some(GoroutineStatus { id, state, waiting_since })
    }

    /// The `go` statement of the `g` at an address. The offset of its field `gopc` differs between releases, but the
    /// next fields are always `ancestors`, which is nil, and `startpc`, which is the beginning of a function.
    fn creator_of(&self, g: usize, table: &FunctionTable<'_>) -> Option<Frame> {
        let fields: [usize; CREATOR_WITHIN] = self.memory().read(g + self.status_fields()?.state).ok()?;
        let function_at = |address| {
            let (_, linked) = self.locate(address)?;
            Some((table.function_at(linked)?, linked))
        };
        fields.windows(3).find_map(|fields| {
            let &[gopc, 0, startpc] = fields else { return None };
            let (started, start) = function_at(startpc)?;
            if started.addresses.start != start {
                return None;
            }
            // `gopc` is the return address of the call that the `go` statement compiles to.
            let (creator, call) = function_at(gopc.checked_sub(1)?)?;
            let is_in_executable = true;
            table.frames(&creator, call, is_in_executable).into_iter().next()
        })
    }

    /// The address of the `g` of each goroutine that has not ended, with its status.
    fn living_goroutines(&self) -> impl Iterator<Item = (usize, GoroutineStatus)> {
        self.all_goroutines().into_iter().flatten().filter_map(|g| Some((g, self.status_at(g)?)))
    }

    /// The contents of the slice `runtime.allgs`.
    fn all_goroutines(&self) -> Option<Vec<usize>> {
        let text = self.texts.first()?;
        let slice = text.file.go_sites()?.all_goroutines?;
        // The slice is in the data, which has the same load bias as the code.
        let (_, linked_start) = self.locate(text.range.start)?;
        let address = text.range.start.wrapping_add(slice.wrapping_sub(linked_start) as usize);
        let [first, len]: [usize; 2] = self.memory().read(address).ok()?;
        let pointer = |index| self.memory().read(first.wrapping_add(index * size_of::<usize>())).ok();
        (0..len.min(MAX_GOROUTINES)).map(pointer).collect()
    }
}
