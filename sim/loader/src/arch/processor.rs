//! The processor that programs see on every host: a Haswell with the level x86-64-v3 and AES.
//!
//! Some distributions require that level, and both Intel and AMD have provided it since 2015. The fields are those of
//! "CPUID" in volume 2A of Intel's SDM.

use std::arch::x86_64::{__cpuid_count, __get_cpuid_max, CpuidResult};
use std::sync::LazyLock;

use crate::base::LoadError;

const VENDOR: &str = "GenuineIntel";
const BRAND: &str = "Simulated processor";
const FAMILY: u32 = 6;
const MODEL: u32 = 60;

/// The family and the model as `cpuid` encodes them. The two hexadecimal digits of the model are in separate fields.
const SIGNATURE: u32 = ((MODEL >> 4) << 16) | (FAMILY << 8) | ((MODEL & 0xF) << 4);

/// The register XCR0, which lists the components of `xsave`: x87, SSE and AVX.
pub(crate) const XCR0: u64 = 0b111;

/// The bytes that `xsave` needs for them.
pub(crate) const XSAVE_SIZE: usize = 832;

/// The *leaves* of `cpuid`, which are the values of eax that select what it reports. Some have *subleaves* in ecx.
mod leaf {
    pub(super) const VENDOR: u32 = 0;
    pub(super) const FEATURES: u32 = 1;
    pub(super) const CACHE_DESCRIPTORS: u32 = 2;
    pub(super) const CACHES: u32 = 4;
    pub(super) const STRUCTURED_FEATURES: u32 = 7;
    pub(super) const TOPOLOGY: u32 = 0xB;
    pub(super) const XSAVE: u32 = 0xD;
    pub(super) const LAST_BASIC: u32 = XSAVE;

    pub(super) const FIRST_EXTENDED: u32 = 0x8000_0000;
    pub(super) const EXTENDED_FEATURES: u32 = 0x8000_0001;
    pub(super) const BRAND_FIRST: u32 = 0x8000_0002;
    pub(super) const BRAND_LAST: u32 = 0x8000_0004;
    pub(super) const LEVEL_2_CACHE: u32 = 0x8000_0006;
    pub(super) const POWER_MANAGEMENT: u32 = 0x8000_0007;
    pub(super) const ADDRESS_SIZES: u32 = 0x8000_0008;
    pub(super) const LAST_EXTENDED: u32 = ADDRESS_SIZES;
}

// The indices of the registers in a result of `cpuid`.
const EBX: usize = 1;
const ECX: usize = 2;
const EDX: usize = 3;

/// The bit of a feature, and Linux's name for it.
type Feature = (u32, &'static str);

/// Features whose bits are in the same register of one leaf.
struct FeatureGroup {
    leaf: u32,
    register: usize,
    features: &'static [Feature],
}

/// The features of the processor. The host executes their instructions, so it must have all of them.
const FEATURES: [FeatureGroup; 5] = [
    FeatureGroup {
        leaf: leaf::FEATURES,
        register: EDX,
        features: &[
            (0, "fpu"),
            (4, "tsc"),
            (8, "cx8"),
            (15, "cmov"),
            (19, "clflush"),
            (23, "mmx"),
            (24, "fxsr"),
            (25, "sse"),
            (26, "sse2"),
        ],
    },
    FeatureGroup {
        leaf: leaf::EXTENDED_FEATURES,
        register: EDX,
        features: &[(11, "syscall"), (27, "rdtscp"), (29, "lm")],
    },
    FeatureGroup {
        leaf: leaf::FEATURES,
        register: ECX,
        features: &[
            (0, "pni"),
            (1, "pclmulqdq"),
            (9, "ssse3"),
            (12, "fma"),
            (13, "cx16"),
            (19, "sse4_1"),
            (20, "sse4_2"),
            (22, "movbe"),
            (23, "popcnt"),
            (25, "aes"),
            (26, "xsave"),
            (27, "osxsave"),
            (28, "avx"),
            (29, "f16c"),
        ],
    },
    FeatureGroup { leaf: leaf::EXTENDED_FEATURES, register: ECX, features: &[(0, "lahf_lm"), (5, "abm")] },
    FeatureGroup { leaf: leaf::STRUCTURED_FEATURES, register: EBX, features: &[(3, "bmi1"), (5, "avx2"), (8, "bmi2")] },
];

/// Returns the values that `cpuid` puts into eax, ebx, ecx and edx.
pub(crate) fn cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    // The further subleaves list features of later processors.
    if leaf == leaf::STRUCTURED_FEATURES && subleaf > 0 {
        return [0; 4];
    }

    let mut registers = without_features(leaf, subleaf);
    for group in FEATURES.iter().filter(|group| group.leaf == leaf) {
        for &(bit, _) in group.features {
            registers[group.register] |= 1 << bit;
        }
    }
    registers
}

/// As [`cpuid`], without the bits of the [`FEATURES`].
fn without_features(leaf: u32, subleaf: u32) -> [u32; 4] {
    match (leaf, subleaf) {
        // The name is read in the order ebx, edx, ecx.
        (leaf::VENDOR, _) => [leaf::LAST_BASIC, word(VENDOR, 0), word(VENDOR, 2), word(VENDOR, 1)],
        // One logical processor with the APIC id 0, whose `clflush` covers 8 words.
        (leaf::FEATURES, _) => [SIGNATURE, 0x0001_0800, 0, 0],
        // One byte for each of the four caches. These descriptors save glibc dozens of traps at each start.
        (leaf::CACHE_DESCRIPTORS, _) => [1, 0, 0, 0x21E4_302C],
        (leaf::CACHES, _) => CACHES.get(subleaf as usize).map_or([0; 4], Cache::encode),
        // A core has one thread, and a package has one core. ecx has the type of the level (1 for threads, 2 for cores)
        // above its number.
        (leaf::TOPOLOGY, 0 | 1) => [0, 1, ((subleaf + 1) << 8) | subleaf, 0],
        (leaf::XSAVE, 0) => [XCR0 as u32, XSAVE_SIZE as u32, XSAVE_SIZE as u32, 0],
        // The size and the offset of the component AVX.
        (leaf::XSAVE, 2) => [256, 576, 0, 0],

        (leaf::FIRST_EXTENDED, _) => [leaf::LAST_EXTENDED, 0, 0, 0],
        (leaf::BRAND_FIRST..=leaf::BRAND_LAST, _) => {
            let first_word = 4 * (leaf - leaf::BRAND_FIRST);
            [0, 1, 2, 3].map(|index| word(BRAND, first_word + index))
        }
        // 256 KiB, 8 ways, and lines of 64 bytes, as in `CACHES`.
        (leaf::LEVEL_2_CACHE, _) => [0, 0, 0x0100_6040, 0],
        // The time-stamp counter is invariant.
        (leaf::POWER_MANAGEMENT, _) => [0, 0, 0, 1 << 8],
        // The bits of a virtual and of a physical address.
        (leaf::ADDRESS_SIZES, _) => [(48 << 8) | 46, 0, 0, 0],
        _ => [0; 4],
    }
}

/// The 32-bit word with this index in a text that is padded with zeros.
fn word(text: &str, index: u32) -> u32 {
    let start = 4 * index as usize;
    let bytes = std::array::from_fn(|offset| text.as_bytes().get(start + offset).copied().unwrap_or(0));
    u32::from_le_bytes(bytes)
}

/// The caches, in the order of their subleaves.
pub const CACHES: [Cache; 4] = [
    Cache { kind: CacheKind::Data, level: 1, kib: 32, ways: 8 },
    Cache { kind: CacheKind::Instruction, level: 1, kib: 32, ways: 8 },
    Cache { kind: CacheKind::Unified, level: 2, kib: 256, ways: 8 },
    Cache { kind: CacheKind::Unified, level: 3, kib: 8192, ways: 16 },
];

/// What a cache holds. The names are those of sysfs.
#[derive(Clone, Copy, Debug)]
pub enum CacheKind {
    /// Only data.
    Data = 1,
    /// Only instructions.
    Instruction,
    /// Both.
    Unified,
}

/// A cache of the processor.
#[derive(Clone, Copy)]
pub struct Cache {
    /// What it holds.
    pub kind: CacheKind,
    /// 1 for the caches nearest to a core.
    pub level: u32,
    /// Its size in KiB.
    pub kib: u32,
    /// The number of lines in a set.
    pub ways: u32,
}

impl Cache {
    /// The bytes of a line.
    pub const LINE: u32 = 64;

    /// The number of its sets.
    pub fn sets(&self) -> u32 {
        self.kib * 1024 / self.ways / Cache::LINE
    }

    /// The subleaf of [`leaf::CACHES`] that describes this cache. Each count is stored minus one.
    fn encode(&self) -> [u32; 4] {
        const SELF_INITIALIZING: u32 = 1 << 8;

        let Cache { kind, level, ways, .. } = *self;
        [SELF_INITIALIZING | (level << 5) | kind as u32, ((ways - 1) << 22) | (Cache::LINE - 1), self.sets() - 1, 0]
    }
}

/// The lines of `/proc/cpuinfo` that repeat what `cpuid` tells a program.
pub fn cpuinfo() -> String {
    let names: Vec<&str> = FEATURES.iter().flat_map(|group| group.features).map(|(_, name)| *name).collect();
    let flags = names.join(" ");
    format!(
        "vendor_id\t: {VENDOR}\ncpu family\t: {FAMILY}\nmodel\t\t: {MODEL}\nmodel name\t: {BRAND}\nflags\t\t: {flags}\n"
    )
}

/// Fails unless the host's processor has all features of this one.
pub(super) fn check_host() -> Result<(), LoadError> {
    // In a virtual machine each `cpuid` traps to the hypervisor, which is too slow for every run.
    static MISSING: LazyLock<String> = LazyLock::new(|| missing_features().join(", "));
    match MISSING.as_str() {
        "" => Ok(()),
        missing => Err(LoadError::Host(format!(
            "programs need a processor with x86-64-v3 and AES, but this host lacks {missing}: use a newer machine, or \
             give this virtual machine the processor of its host"
        ))),
    }
}

fn missing_features() -> Vec<&'static str> {
    let mut missing = Vec::new();
    for FeatureGroup { leaf, register, features } in FEATURES {
        let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, 0);
        // A leaf beyond the last basic or extended one returns unrelated data. The highest bit of a leaf says which of
        // the two kinds it is.
        let (last_leaf, _) = __get_cpuid_max(leaf & leaf::FIRST_EXTENDED);
        let bits = if leaf <= last_leaf { [eax, ebx, ecx, edx][register] } else { 0 };
        missing.extend(features.iter().filter(|(bit, _)| bits & (1 << bit) == 0).map(|(_, name)| name));
    }
    missing
}
