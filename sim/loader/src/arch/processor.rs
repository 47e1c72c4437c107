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

/// The register XCR0, which lists the components of `xsave`: x87, SSE and AVX.
pub(crate) const XCR0: u64 = 0b111;

/// The bytes that `xsave` needs for them.
pub(crate) const XSAVE_SIZE: usize = 832;

/// The first of the extended leaves.
const EXTENDED: u32 = 0x8000_0000;

// The indices of the registers in a result of `cpuid`.
const EBX: usize = 1;
const ECX: usize = 2;
const EDX: usize = 3;

/// The bit of a feature, and Linux's name for it.
type Feature = (u32, &'static str);

/// The features, by leaf and register. The host executes their instructions, so it must have all of them.
const FEATURES: [(u32, usize, &[Feature]); 8] = [
    (1, EDX, &[(0, "fpu"), (4, "tsc"), (8, "cx8"), (15, "cmov"), (19, "clflush")]),
    (1, EDX, &[(23, "mmx"), (24, "fxsr"), (25, "sse"), (26, "sse2")]),
    (EXTENDED + 1, EDX, &[(11, "syscall"), (27, "rdtscp"), (29, "lm")]),
    (1, ECX, &[(0, "pni"), (1, "pclmulqdq"), (9, "ssse3"), (12, "fma"), (13, "cx16"), (19, "sse4_1"), (20, "sse4_2")]),
    (1, ECX, &[(22, "movbe"), (23, "popcnt"), (25, "aes")]),
    (1, ECX, &[(26, "xsave"), (27, "osxsave"), (28, "avx"), (29, "f16c")]),
    (EXTENDED + 1, ECX, &[(0, "lahf_lm"), (5, "abm")]),
    (7, EBX, &[(3, "bmi1"), (5, "avx2"), (8, "bmi2")]),
];

/// What `cpuid` puts into eax, ebx, ecx and edx.
pub(crate) fn cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    let mut result = match (leaf, subleaf) {
        // The last basic leaf.
        (0, _) => [0xD, word(VENDOR, 0), word(VENDOR, 2), word(VENDOR, 1)],
        // One logical processor with the APIC id 0, whose `clflush` covers 8 words.
        (1, _) => [(MODEL >> 4 << 16) | (FAMILY << 8) | ((MODEL & 0xF) << 4), 0x0001_0800, 0, 0],
        // The descriptors of the four caches below. They save glibc dozens of traps at each start.
        (2, _) => [1, 0, 0, 0x21E4_302C],
        (4, 0) => cache(Cache::Data, 1, 32, 8),
        (4, 1) => cache(Cache::Instructions, 1, 32, 8),
        (4, 2) => cache(Cache::Unified, 2, 256, 8),
        (4, 3) => cache(Cache::Unified, 3, 8192, 16),
        (7, 1..) => return [0; 4],
        // A core has one thread, and a package has one core.
        (0xB, 0 | 1) => [0, 1, ((subleaf + 1) << 8) | subleaf, 0],
        (0xD, 0) => [XCR0 as u32, XSAVE_SIZE as u32, XSAVE_SIZE as u32, 0],
        // The size and the offset of the component AVX.
        (0xD, 2) => [256, 576, 0, 0],
        (EXTENDED, _) => [EXTENDED + 8, 0, 0, 0],
        (0x8000_0002..=0x8000_0004, _) => [0, 1, 2, 3].map(|index| word(BRAND, 4 * (leaf - 0x8000_0002) + index)),
        // The cache of level 2 again.
        (0x8000_0006, _) => [0, 0, 0x0100_6040, 0],
        // The time-stamp counter is invariant.
        (0x8000_0007, _) => [0, 0, 0, 1 << 8],
        // The bits of a virtual and of a physical address.
        (0x8000_0008, _) => [(48 << 8) | 46, 0, 0, 0],
        _ => [0; 4],
    };
    for (_, register, features) in FEATURES.iter().filter(|(of, ..)| *of == leaf) {
        result[*register] |= features.iter().map(|(bit, _)| 1 << bit).sum::<u32>();
    }
    result
}

/// Four bytes of a text that is padded with zeros.
fn word(text: &str, index: u32) -> u32 {
    u32::from_le_bytes(std::array::from_fn(|byte| *text.as_bytes().get(4 * index as usize + byte).unwrap_or(&0)))
}

enum Cache {
    Data = 1,
    Instructions,
    Unified,
}

/// The subleaf of leaf 4 that describes a cache.
fn cache(kind: Cache, level: u32, kib: u32, ways: u32) -> [u32; 4] {
    const LINE: u32 = 64;
    const SELF_INITIALIZING: u32 = 1 << 8;
    let sets = kib * 1024 / ways / LINE;
    [SELF_INITIALIZING | (level << 5) | kind as u32, ((ways - 1) << 22) | (LINE - 1), sets - 1, 0]
}

/// The lines of `/proc/cpuinfo` that repeat what `cpuid` tells a program.
pub fn cpuinfo() -> String {
    let flags = Vec::from_iter(FEATURES.iter().flat_map(|(.., features)| *features).map(|(_, name)| *name)).join(" ");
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
    for (leaf, register, features) in FEATURES {
        let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, 0);
        let (last_leaf, _) = __get_cpuid_max(leaf & EXTENDED);
        let bits = if leaf <= last_leaf { [eax, ebx, ecx, edx][register] } else { 0 };
        missing.extend(features.iter().filter(|(bit, _)| bits & (1 << bit) == 0).map(|(_, name)| name));
    }
    missing
}
