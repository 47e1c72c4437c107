//! The interface in a build that runs programs.

use builtin::{OutputPart, OutputParts};
pub(crate) use builtin::{
    all as systems, image_digests, image_named, is_suite_failure, is_test_failure, of as system_of, provide_variables,
    root_of_image, variables,
};
pub(crate) use seedbed::program::{code_map, running_thread, stop_debugger};

/// Returns a function that takes the lines of a test's output in their order, and says which are the test's own.
pub(crate) fn own_lines_of_test() -> impl FnMut(&str) -> bool {
    let mut parts = OutputParts::default();
    move |line| parts.of(line) == OutputPart::Own
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_build_without_programs_knows_the_names_of_the_built_in_systems() {
        let names = Vec::from_iter(builtin::all().iter().map(|system| system.description().name));
        assert_eq!(names, crate::catalog::programs::SYSTEMS);
    }
}
