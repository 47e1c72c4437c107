//! The search for those tests of a binary that fail together.

use anyhow::Result;

/// Reduces a list of tests to those that a failure needs. `fail` returns whether a subset of the tests still fails.
///
/// As in delta debugging, chunks of tests are removed as long as the rest still fails: first halves, then ever smaller
/// chunks, and finally single tests. The order of the tests is kept.
///
/// # Errors
///
/// If `fail` returns an error.
pub(super) fn find(tests: &[String], mut fail: impl FnMut(&[String]) -> Result<bool>) -> Result<Vec<String>> {
    let mut tests = tests.to_vec();
    let mut size = tests.len();
    while size > 1 {
        size = size.min(tests.len()).div_ceil(2);
        let mut start = 0;
        while start < tests.len() {
            let rest = [&tests[..start], tests.get(start + size..).unwrap_or_default()].concat();
            if !rest.is_empty() && fail(&rest)? {
                tests = rest;
            } else {
                start += size;
            }
        }
    }
    Ok(tests)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tests_that_the_failure_needs_remain() {
        let tests: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        for needed in [&["42"][..], &["0", "99"], &["7", "8", "63"]] {
            let mut attempts = 0;
            let found = find(&tests, |rest| {
                attempts += 1;
                Ok(needed.iter().all(|name| rest.iter().any(|test| test == name)))
            });
            assert_eq!(found.unwrap(), needed);
            assert!(attempts < 40, "{attempts}");
        }
    }
}
