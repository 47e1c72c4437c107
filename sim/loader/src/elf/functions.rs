//! The functions of an executable or a library.
//!
//! A section of code may also hold tables and padding, so only the bytes of a function are known to be instructions.
//! The unwind tables and Go's table of functions give their bounds. Both remain in a stripped file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::PoisonError;

use addr2line::gimli::{self, BaseAddresses, CieOrFde, EhFrame, UnwindSection};
use iced_x86::{Decoder, DecoderOptions, Instruction};
use object::LittleEndian as Le;
use object::elf::{SHT_DYNSYM, SHT_SYMTAB, STT_FUNC};
use object::read::elf::{SectionHeader, Sym};

use super::MappedFile;
use super::go::FunctionTable;
use super::names::{normalized, spellings};

/// A function of a file.
pub(crate) struct Function<'a> {
    /// Its link-time addresses.
    pub addresses: Range<u64>,
    /// Its symbol, unless the file is stripped of it.
    pub symbol: Option<&'a [u8]>,
    pub is_go: bool,
    pub(super) file: &'a MappedFile,
}

/// The beginning of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// Its link-time address.
    pub address: u64,
    pub is_go: bool,
}

impl MappedFile {
    /// Its functions, in the order of their addresses.
    pub(crate) fn functions(&self) -> Vec<Function<'_>> {
        let mut all = BTreeMap::new();
        let symbols = self.symbols();
        for addresses in self.unwound_ranges().unwrap_or_default() {
            let symbol = symbols.get(&addresses.start).copied();
            all.insert(addresses.start, Function { addresses, symbol, is_go: false, file: self });
        }
        for function in FunctionTable::of(self).iter().flat_map(FunctionTable::functions) {
            let symbol = Some(function.name);
            let addresses = function.addresses;
            all.entry(addresses.start).or_insert(Function { addresses, symbol, is_go: true, file: self });
        }
        all.into_values().collect()
    }

    /// The beginning of each function that has a name, once for each of its [normalized] names.
    pub(crate) fn named_entries(&self) -> &[(String, Entry)] {
        self.names.get_or_init(|| self.read_named_entries())
    }

    fn read_named_entries(&self) -> Vec<(String, Entry)> {
        let normalized = |symbol| normalized(&String::from_utf8_lossy(symbol));
        if let Some(table) = FunctionTable::of(self) {
            let entry = |address| Entry { address, is_go: true };
            return table.functions().map(|it| (normalized(it.name), entry(it.addresses.start))).collect();
        }

        let sections = self.sections().unwrap_or_default();
        let mut entries = Vec::new();
        for table in [SHT_SYMTAB, SHT_DYNSYM].into_iter().flat_map(|kind| sections.symbols(Le, self.bytes(), kind)) {
            for symbol in table.iter().filter(|symbol| symbol.st_type() == STT_FUNC && symbol.st_size(Le) > 0) {
                if let Ok(name) = table.symbol_name(Le, symbol) {
                    entries.push((normalized(name), Entry { address: symbol.st_value(Le), is_go: false }));
                }
            }
        }
        entries
    }

    /// The functions with a name, in any spelling. The search reads all symbols, so its result is kept for later runs.
    pub(crate) fn entries_named(&self, wanted: &str) -> Vec<Entry> {
        let search = || {
            let wanted = normalized(wanted);
            let found = self.named_entries().iter().filter(|(name, _)| spellings(name).any(|name| name == wanted));
            // A function may be in both symbol tables.
            let distinct: BTreeSet<Entry> = found.map(|(_, entry)| *entry).collect();
            Vec::from_iter(distinct)
        };
        let mut known = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(wanted.to_owned()).or_insert_with(search).clone()
    }

    /// Whether it has not been stripped.
    pub(super) fn has_symbol_table(&self) -> bool {
        let sections = self.sections().unwrap_or_default();
        sections.iter().any(|section| section.sh_type(Le) == SHT_SYMTAB)
    }

    /// The addresses that each frame description entry (FDE) of `.eh_frame` covers.
    pub(super) fn unwound_ranges(&self) -> Option<Vec<Range<u64>>> {
        let sections = self.sections()?;
        let (_, section) = sections.section_by_name(Le, b".eh_frame")?;
        let frames = EhFrame::new(section.data(Le, self.bytes()).ok()?, gimli::LittleEndian);
        let bases = BaseAddresses::default().set_eh_frame(section.sh_addr(Le));

        let mut entries = frames.entries(&bases);
        let mut ranges = Vec::new();
        while let Ok(Some(entry)) = entries.next() {
            if let CieOrFde::Fde(partial) = entry
                && let Ok(entry) = partial.parse(EhFrame::cie_from_offset)
                // The entry of the code to which a signal handler returns begins one byte early.
                && !entry.is_signal_trampoline()
            {
                ranges.push(entry.initial_address()..entry.end_address());
            }
        }
        Some(ranges)
    }

    /// The first symbol at each address.
    pub(super) fn symbols(&self) -> BTreeMap<u64, &[u8]> {
        let sections = self.sections().unwrap_or_default();
        let mut names = BTreeMap::new();
        for table in [SHT_SYMTAB, SHT_DYNSYM].into_iter().flat_map(|kind| sections.symbols(Le, self.bytes(), kind)) {
            for symbol in table.iter().filter(|symbol| symbol.st_size(Le) > 0) {
                if let Ok(name) = table.symbol_name(Le, symbol) {
                    names.entry(symbol.st_value(Le)).or_insert(name);
                }
            }
        }
        names
    }
}

impl Function<'_> {
    /// Its bytes, or `None` if the file does not have all of them.
    fn bytes(&self) -> Option<&[u8]> {
        let Range { start, end } = self.addresses;
        let len = end.checked_sub(start)? as usize;
        self.file.elf().ok()?.bytes_at(self.file, start)?.get(..len)
    }

    /// Its instructions. They end early at bytes that are not an instruction.
    pub(crate) fn instructions(&self) -> impl Iterator<Item = Instruction> {
        let bytes = self.bytes().unwrap_or_default();
        let decoder = Decoder::with_ip(64, bytes, self.addresses.start, DecoderOptions::NONE);
        decoder.into_iter().take_while(|it| !it.is_invalid())
    }

    /// Its instructions, unless it refers to its own bytes or does not decode up to its end. It may then hold data,
    /// which a breakpoint would corrupt.
    pub(crate) fn pure_code(&self) -> Option<Vec<Instruction>> {
        let code = Vec::from_iter(self.instructions());
        let decodes_to_end = code.last()?.next_ip() == self.addresses.end;

        // A reference to the first byte only takes the address of the function.
        let body = self.addresses.start.saturating_add(1)..self.addresses.end;
        let refers_to_body =
            |it: &Instruction| it.is_ip_rel_memory_operand() && body.contains(&it.ip_rel_memory_address());
        let may_hold_data = !decodes_to_end || code.iter().any(refers_to_body);
        if may_hold_data { None } else { Some(code) }
    }

    /// The name of one of its instructions, as gdb and perf write it: `main.vote+0x4a`. Without a symbol it is the name
    /// of the file and the address in it.
    pub(crate) fn name_of(&self, address: u64) -> String {
        match self.symbol {
            Some(symbol) => format!("{}+{:#x}", demangled(symbol), address - self.addresses.start),
            None => self.file.name_of(address),
        }
    }

    /// The address that has this [name](Function::name_of), if it lies in the function.
    pub(crate) fn address_of(&self, name: &str) -> Option<u64> {
        let (_, digits) = name.rsplit_once("+0x")?;
        let number = u64::from_str_radix(digits, 16).ok()?;
        let address = if self.symbol.is_some() { self.addresses.start.checked_add(number)? } else { number };
        (self.addresses.contains(&address) && self.name_of(address) == name).then_some(address)
    }
}

/// The name of a Rust function without its hash, and without the type arguments of its instance. Other symbols stay as
/// they are.
pub(crate) fn demangled(symbol: &[u8]) -> String {
    let name = format!("{:#}", rustc_demangle::demangle(&String::from_utf8_lossy(symbol)));
    // Only the mangling v0 has this prefix, and tells instances apart.
    if symbol.starts_with(b"_R") { platform::rust::plain_name(&name) } else { name }
}

#[cfg(test)]
mod tests {
    use platform::rust::{crate_of, plain_name};

    use super::*;

    #[test]
    fn both_manglings_give_a_generic_function_one_name() {
        for symbol in ["_ZN5store6append17h0123456789abcdefE", "_RINvCs1_5store6appendhEB2_"] {
            assert_eq!(demangled(symbol.as_bytes()), "store::append");
        }
    }

    #[test]
    fn a_name_loses_the_types_of_its_instance() {
        for (name, plain) in [
            ("<store::Log<u8>>::append::<fn() -> u8>::{closure#10}", "store::Log::append::{{closure}}"),
            ("<store::Log<<u8 as a::B>::C> as std::io::Write>::flush", "<store::Log as std::io::Write>::flush"),
            ("<store::Error as core::convert::From<u8>>::from", "<store::Error as core::convert::From<u8>>::from"),
            ("<<store::Log>::open::{closure#0} as a::B>::run", "<store::Log::open::{{closure}} as a::B>::run"),
            ("<<store::Log>::open::Guard>::new", "store::Log::open::Guard::new"),
            ("<[store::Key<u8>]>::sort", "<[store::Key]>::sort"),
            ("<dyn store::Log<u8>>::len", "<dyn store::Log>::len"),
            ("core::slice::<impl [T]>::sort", "core::slice::<impl [T]>::sort"),
            ("{async_fn#0}<store::Log>", "{async_fn#0}"),
            ("cut<off", "cut<off"),
        ] {
            assert_eq!(plain_name(name), plain);
            assert_eq!(plain_name(plain), plain);
        }
    }

    #[test]
    fn a_method_of_a_primitive_type_belongs_to_std() {
        for name in ["<[store::Key]>::sort", "<str>::len", "<&str as core::fmt::Debug>::fmt", "core::mem::swap"] {
            assert_eq!(crate_of(name), Some("core"), "{name}");
        }
        for name in ["store::run", "<store::Log>::len", "<dyn store::Log>::len", "<u8 as store::Key>::hash"] {
            assert_eq!(crate_of(name), Some("store"), "{name}");
        }
        assert_eq!(crate_of("main"), None);
    }
}
