//! A description of the host's processor. Programs choose their code by its features, so it can affect their runs.

/// Describes the host's processor by its vendor, its model and the features that most often affect which code a program
/// runs, as in `AuthenticAMD family 25 model 1 with avx2 fma sha`. On architectures other than x86-64, the result is
/// only the name of the architecture.
pub fn describe() -> &'static str {
    // The text is cached, because in a virtual machine each `cpuid` traps to the hypervisor.
    static TEXT: std::sync::LazyLock<String> = std::sync::LazyLock::new(read_description);
    &TEXT
}

/// The fields are those of the Intel SDM, volume 2A, "CPUID".
#[cfg(target_arch = "x86_64")]
fn read_description() -> String {
    use std::arch::x86_64::__cpuid_count;

    macro_rules! detected {
        ($($feature:tt)*) => { [$(is_x86_feature_detected!($feature).then_some($feature)),*] };
    }
    let vendor = __cpuid_count(0, 0);
    let vendor = [vendor.ebx, vendor.edx, vendor.ecx].map(u32::to_le_bytes).concat();

    let version = __cpuid_count(1, 0).eax;
    let (base_family, extended_family) = ((version >> 8) & 0xF, (version >> 20) & 0xFF);
    let (base_model, extended_model) = ((version >> 4) & 0xF, (version >> 16) & 0xF);
    let family = base_family + extended_family;
    let model = (extended_model << 4) | base_model;

    let features = detected!("sse4.2" "aes" "avx" "avx2" "fma" "bmi2" "adx" "sha" "vaes" "avx512f" "rdrand");
    let features = Vec::from_iter(features.into_iter().flatten()).join(" ");
    format!("{} family {family} model {model} with {features}", String::from_utf8_lossy(&vendor))
}

#[cfg(not(target_arch = "x86_64"))]
fn read_description() -> String {
    std::env::consts::ARCH.to_owned()
}
