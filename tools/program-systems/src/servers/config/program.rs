//! Turns the keys of a role into the [`Program`] that one of its nodes runs.

use seedbed_linux::program::Program;

use super::files::Contents;
use super::params::Params;
use super::role::Role;
use super::source::{first_installed, installed};
use crate::image::Image;
use crate::servers::base::template::{CLIENT, Node, Scope, Values};

impl Params {
    /// The program of the running node's role.
    pub(crate) fn program(&self) -> Program {
        let this = self.this();
        let role = &self.roles[&this.role];

        // A test suite gets a pipe by default, because test runners redraw their progress all the time on a terminal.
        let has_terminal = role.terminal.unwrap_or(role.tests.is_none());
        let mut program = self.command_line(role, this).terminal(has_terminal);
        program = self.equip(program, this);

        for (cause, text) in &role.exit_causes {
            program = program.exit_cause(cause, text);
        }
        if role.restart_on_exit {
            program = program.restart_on_exit();
        }
        for &port in &role.publish {
            program = program.publish(port);
        }
        program
    }

    /// The executable of the selected version, or else the entry point of the image, with the arguments of the role.
    fn command_line(&self, role: &Role, node: &Node) -> Program {
        let values = Values::new();
        let args = role.args.iter().map(|arg| arg.fill(self.scope(node, &values)));
        let executable = match role.versions.get(&self.version) {
            Some(command) => Some(installed(command)),
            None => role.executable(),
        };
        if let Some(executable) = executable {
            return Program::new(executable.name()).args(args);
        }
        let image = role.image.as_ref().expect("the role has a program");
        Image::new(image).open().program(args.collect())
    }

    /// Gives a program the image, user, names, variables and files of a node's role. This applies both to the node's
    /// main program and to the commands of steps.
    pub(crate) fn equip(&self, mut program: Program, node: &Node) -> Program {
        let role = &self.roles[&node.role];
        let values = Values::new();
        let scope = self.scope(node, &values);

        // The image comes first, so that the keys of the role override its settings.
        if let Some(image) = &role.image {
            program = program.env("HOSTNAME", role.hostname.as_ref().unwrap_or(&node.name));
            program = Image::new(image).open().equip(program);
        }
        if let Some(user) = &role.user {
            program = program.user(user);
        }
        if let Some(path) = &role.working_dir {
            program = program.current_dir(path);
        }
        if let Some(name) = &role.hostname {
            program = program.hostname(name);
        }
        for name in &role.aliases {
            program = program.alias(name);
        }
        program = self.add_outside(program, &node.role);
        let of_setup = (node.role == CLIENT && !self.per_run.is_empty()).then(|| self.of_setup());
        for (name, value) in &of_setup.as_ref().unwrap_or(self).roles[&node.role].env {
            program = program.env(name, value.fill(scope));
        }

        program = mount_files(program, role, scope);
        program = self.declare_volume_copies(program, role, node);
        self.install_executables(program, role)
    }

    /// Tells a program where the other nodes keep their copies of each volume that its node shares with them.
    fn declare_volume_copies(&self, mut program: Program, role: &Role, node: &Node) -> Program {
        for other in self.nodes().iter().filter(|other| other.id != node.id) {
            for (other_path, other_volume) in &self.roles[&other.role].shared_volumes {
                for (path, volume) in &role.shared_volumes {
                    if volume == other_volume {
                        program = program.volume_copy(path, other.id, other_path);
                    }
                }
            }
        }
        program
    }

    /// Lets a program start the executable of `installation`, and the executables of all roles that have no image.
    fn install_executables(&self, mut program: Program, own_role: &Role) -> Program {
        if let Some(executable) = first_installed(&self.installation) {
            program = program.install(executable.name());
        }
        let own_role_first = [own_role].into_iter().chain(self.roles.values());
        for role in own_role_first {
            if role.image.is_none()
                && let Some(executable) = role.executable()
            {
                program = program.install(executable.name());
            }
        }
        program
    }
}

/// Adds the entries of `files` that the setup does not write to the node's disk.
fn mount_files(mut program: Program, role: &Role, scope: Scope<'_>) -> Program {
    for (path, entry) in role.files.iter().filter(|(_, entry)| !role.writes(entry)) {
        program = match entry.contents(scope).expect("the entry has been validated") {
            Contents::File { bytes, .. } => program.file(path, bytes),
            Contents::Host(original) if entry.is_writable() => program.bind(original, path),
            Contents::Host(original) => program.mount(original, path),
            Contents::Directory => program.volume(path),
        };
    }
    program
}
