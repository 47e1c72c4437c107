//! The keys `variables`, `variables_file` and `env_file`, whose values lie outside the scenario and may be secret.

use crate::environment::{References, Resolved, RoleReferences};
use seedbed::scenario::Diagnostic;
use seedbed_linux::program::{Program, read_host_file};

use super::no_effect;
use super::params::Params;
use crate::servers::base::template::{self, VARIABLES, Values};

impl Params {
    /// The values as this run has first found them.
    fn outside(&self) -> &Result<Resolved, Diagnostic> {
        self.outside.get_or_init(|| self.resolve())
    }

    fn resolve(&self) -> Result<Resolved, Diagnostic> {
        let mut references = References {
            variables: self.variables.clone(),
            variables_file: self.variables_file.clone(),
            ..References::default()
        };
        for (name, role) in self.roles.iter().filter(|(_, role)| !role.env_file.is_empty()) {
            references.roles.insert(name.clone(), RoleReferences { env_file: role.env_file.clone() });
        }
        references.resolve(&read_host_file)
    }

    /// The value of each entry of `variables`. There are none if one is missing, which validation reports.
    pub(super) fn variable_values(&self) -> &Values {
        static NONE: Values = Values::new();
        self.outside().as_ref().map_or(&NONE, |resolved| &resolved.variables)
    }

    /// Checks that all variables and files exist.
    pub(super) fn check_outside(&self) -> Result<(), Diagnostic> {
        for name in self.variables.keys() {
            template::check_name(&format!("{VARIABLES}.{name}"))
                .map_err(|error| error.key(format!("variables.{name}")))?;
        }
        let has_files = self.roles.values().any(|role| !role.env_file.is_empty());
        if self.variables_file.is_some() && self.variables.is_empty() && !has_files {
            return Err(no_effect("variables_file", "it needs `variables` or an `env_file`").key("variables_file"));
        }
        self.outside().as_ref().map(drop).map_err(Diagnostic::clone)
    }

    /// Gives a program the variables in the files of its role, and masks all values from outside.
    pub(super) fn add_outside(&self, mut program: Program, role: &str) -> Program {
        // The cached values may have been read before the run, which would then lack the files among its inputs.
        let Ok(mut resolved) = self.resolve().or_else(|_| self.outside().clone()) else { return program };
        for (name, value) in &resolved.secrets {
            program = program.mask(name, value);
        }
        for (name, value) in resolved.of_roles.remove(role).unwrap_or_default() {
            program = program.env(&name, value);
        }
        program
    }
}
