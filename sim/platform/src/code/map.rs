//! The functions and source lines to which the blocks of an executable belong.

use serde::{Deserialize, Serialize};

/// The functions and source lines of an executable, with the numbers of their blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeMap {
    /// The XXH3-128 hash of the executable, in hexadecimal.
    pub hash: String,
    /// The functions. The wrappers that Go's compiler generates are left out.
    pub functions: Vec<MappedFunction>,
    /// The source files. There are none without line tables.
    pub files: Vec<SourceFile>,
    /// The number of further functions that get no breakpoints, mostly because their code may contain data.
    pub unmeasured_functions: u64,
}

/// A function of the source code. If there are line tables, it comprises all copies that the compiler has made of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedFunction {
    /// Its name. Without a symbol, this is its link-time address, such as `0x4a10`.
    pub name: String,
    /// Whether the executable has a name for it.
    pub is_named: bool,
    /// The import path of its package, if it is written in Go.
    pub package: Option<String>,
    /// The index of its source file, and its first line that has code.
    pub source: Option<(u32, u32)>,
    /// The size of its own blocks in bytes.
    pub bytes: u64,
    /// Its own blocks. There are none if it was inlined into all of its callers.
    pub blocks: Vec<u32>,
    /// The blocks of other functions into which some of its code was inlined.
    pub inlined_into: Vec<u32>,
}

/// A source file that has contributed code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceFile {
    /// The path that the compiler has recorded.
    pub path: String,
    /// Its lines, sorted. A line appears once for each block that has some of its code.
    pub lines: Vec<BlockLine>,
}

/// A line of a source file, and a block that has some of its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BlockLine {
    /// The number of the line, from 1.
    pub line: u32,
    /// The number of the block.
    pub block: u32,
}
