//! Generates the files of `/proc/PID` that describe the memory of a process: `maps`, `smaps`, `smaps_rollup` and
//! `statm`.

use std::ops::Range;
use std::path::Path;

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use loader::{AddressSpace, Area, Backing, PAGE};

use crate::paths::linker::PRELOADED;
use crate::paths::mounts;
use crate::process::{Process, Thread};

/// The sizes of the mappings of a process, in bytes.
#[derive(Default)]
pub(super) struct Sizes {
    pub total: usize,
    pub stack: usize,
    /// The code of its executable.
    pub executable: usize,
    /// The code of all other files.
    pub libraries: usize,
}

impl Sizes {
    pub(super) fn of(process: &Process) -> Sizes {
        let mut sizes = Sizes::default();
        let memory = process.memory();
        let Some(space) = memory.space() else { return sizes };

        let exe = process.exe();
        for (range, area) in space.visible_areas() {
            sizes.total += range.len();
            match &area.backing {
                Backing::Stack => sizes.stack += range.len(),
                _ if area.protection & PROT_EXEC == 0 => {}
                Backing::File { name, .. } if Path::new(&**name) == exe.file.contents.path() => {
                    sizes.executable += range.len();
                }
                Backing::File { .. } => sizes.libraries += range.len(),
                Backing::Anonymous | Backing::Reserved => {}
            }
        }
        sizes
    }
}

/// The columns are the size, the resident, the shared, the code and the data pages, and two that are always 0.
pub(super) fn statm(thread: &Thread) -> String {
    let Sizes { total, executable, .. } = Sizes::of(&thread.process);
    let resident = thread.process.memory().resident() / PAGE;
    format!("{} {resident} 0 {} 0 {resident} 0\n", total / PAGE, executable / PAGE)
}

pub(super) fn maps(thread: &Thread) -> String {
    let memory = thread.process.memory();
    let Some(space) = memory.space() else { return String::new() };
    space.visible_areas().map(|(range, area)| describe_mapping(&thread.process, &space, range, area)).collect()
}

pub(super) fn smaps(thread: &Thread) -> String {
    let memory = thread.process.memory();
    let Some(space) = memory.space() else { return String::new() };

    let mut text = String::new();
    for (range, area) in space.visible_areas() {
        text += &describe_mapping(&thread.process, &space, range, area);
        text += &format!("Size: {} kB\n", range.len() / 1024);
        text += &describe_usage(memory.resident_in(range, area));
    }
    text
}

/// The sums of `smaps`, below a line that spans all mappings.
pub(super) fn smaps_rollup(thread: &Thread) -> String {
    let memory = thread.process.memory();
    let Some(space) = memory.space() else { return String::new() };

    let ranges = Vec::from_iter(space.visible_areas().map(|(range, _)| range));
    let [first, .., last] = ranges[..] else { return String::new() };
    format!("{:x}-{:x} ---p 00000000 00:00 0 [rollup]\n{}", first.start, last.end, describe_usage(memory.resident()))
}

/// The lines of `smaps` for this many resident bytes, all of which are private and dirty.
fn describe_usage(resident: usize) -> String {
    let all = ["Rss", "Pss", "Private_Dirty", "Referenced", "Anonymous"].map(|name| (name, resident));
    let none = ["Shared_Clean", "Shared_Dirty", "Private_Clean", "Swap", "SwapPss", "Locked"].map(|name| (name, 0));
    all.iter().chain(&none).map(|(name, bytes)| format!("{name}: {} kB\n", bytes / 1024)).collect()
}

/// One line of `maps`, such as `400000-452000 r-xp 00000000 00:00 0 /usr/bin/cat`.
fn describe_mapping(process: &Process, space: &AddressSpace, range: &Range<usize>, area: &Area) -> String {
    // The simulator write-protects a shared mapping in order to notice stores. The program must still see the
    // protection that it has asked for, which `mappings` has for the files of the node.
    let protection = process.memory().mappings.at(range.start).map_or(area.protection, |mapping| mapping.protection);
    let mut permissions = String::new();
    for (right, letter) in [(PROT_READ, 'r'), (PROT_WRITE, 'w'), (PROT_EXEC, 'x')] {
        permissions.push(if protection & right == 0 { '-' } else { letter });
    }
    permissions.push(if area.is_shared { 's' } else { 'p' });

    let offset = match area.backing {
        // `origin` is the address that the first byte of the file would have.
        Backing::File { origin, .. } => range.start.wrapping_sub(origin),
        _ => 0,
    };
    let name = match &area.backing {
        Backing::Stack => "[stack]".to_owned(),
        Backing::Anonymous if range.contains(&space.heap().start) => "[heap]".to_owned(),
        Backing::Anonymous | Backing::Reserved => String::new(),
        Backing::File { name, .. } => path_on_node(process, range.start, name),
    };
    format!("{:x}-{:x} {permissions} {offset:08x} 00:00 0 {name}\n", range.start, range.end)
}

/// The path that the program sees for the file that is mapped at an address. `name` is the loader's name for the file.
fn path_on_node(process: &Process, address: usize, name: &str) -> String {
    let exe = process.exe();
    let path = Path::new(name);
    if path == exe.file.contents.path() {
        format!("/{}", exe.file.path)
    } else if name.is_empty() {
        // Only the simulator's preloaded library has no name. Nothing but the dynamic linker can open it.
        format!("{PRELOADED} (deleted)")
    } else if process.memory().mappings.at(address).is_some() {
        // It is a file of the node, so this is already the path that the program knows.
        name.to_owned()
    } else {
        // It is a file of the host, or in a replay a saved copy of one.
        let program = process.program();
        mounts::path_of_mapped(program, &program.host.original_of(path))
    }
}
