//! Hides the newer features of the host's processor from the code whose `cpuid` the loader cannot emulate.

/// A variable that hides features from a runtime.
struct Setting {
    name: &'static str,
    value: &'static str,
    /// The separator, if the value is a list. In such a list, a later item overrides an earlier one.
    separator: Option<char>,
}

const SETTINGS: [Setting; 2] = [
    // The JVM generates the code that executes `cpuid`.
    Setting {
        name: "JAVA_TOOL_OPTIONS",
        value: "-XX:UseAVX=0 -XX:-UseSHA -XX:-UseBMI1Instructions -XX:-UseBMI2Instructions \
                -XX:-UseCountLeadingZerosInstruction -XX:-UseCountTrailingZerosInstruction",
        separator: Some(' '),
    },
    // The FIPS builds of BoringSSL and AWS-LC check their own code, so they get no breakpoints. The value hides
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
