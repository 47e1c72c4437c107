//! Hides the newer features of the host's processor, so that programs run the same code on every host.
//!
//! `cpuid` cannot be trapped in generated code. So each runtime that selects its code by these features gets an
//! environment variable that limits it to the level x86-64-v2, with AES.

/// A variable that hides features from a runtime.
struct Setting {
    name: &'static str,
    value: &'static str,
    /// The separator, if the value is a list. In such a list, a later item overrides an earlier one.
    separator: Option<char>,
}

const SETTINGS: [Setting; 4] = [
    // glibc 2.33 and later: see "Hardware Capability Tunables" in its manual. `exp` and `sin` round differently with
    // FMA.
    Setting {
        name: "GLIBC_TUNABLES",
        value: "glibc.cpu.hwcaps=-AVX,-AVX2,-AVX512F,-AVX512VL,-AVX512BW,-AVX512DQ,-AVX512CD,-FMA,-FMA4,-BMI1,-BMI2,\
                -LZCNT,-MOVBE,-RTM,-AVX_Fast_Unaligned_Load,",
        separator: Some(':'),
    },
    // Go prints a warning if a feature that the build requires is disabled by name, so only `all` is safe to disable.
    Setting { name: "GODEBUG", value: "cpu.all=off,cpu.aes=on,cpu.pclmulqdq=on", separator: Some(',') },
    Setting {
        name: "JAVA_TOOL_OPTIONS",
        value: "-XX:UseAVX=0 -XX:-UseSHA -XX:-UseBMI1Instructions -XX:-UseBMI2Instructions \
                -XX:-UseCountLeadingZerosInstruction -XX:-UseCountTrailingZerosInstruction",
        separator: Some(' '),
    },
    // XOP, FMA, MOVBE, AVX and RDRAND, and all of the leaf 7: see OPENSSL_ia32cap(3).
    Setting { name: "OPENSSL_ia32cap", value: "~0x5040180000000000:0", separator: None },
];

/// Adds the settings to an environment, whose entries are `NAME=VALUE`. If a variable is set already, the program's own
/// value takes precedence: our items are inserted before its items, or are left out if the value is not a list.
pub(crate) fn hide_features(env: &mut Vec<String>) {
    for Setting { name, value, separator } in SETTINGS {
        let start = format!("{name}=");
        match (env.iter_mut().find(|variable| variable.starts_with(&start)), separator) {
            (None, _) => env.push(start + value),
            (Some(given), Some(separator)) => given.insert_str(start.len(), &format!("{value}{separator}")),
            (Some(_), None) => {}
        }
    }
}
