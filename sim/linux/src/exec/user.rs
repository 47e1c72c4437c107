//! Looks up the user of a program in passwd(5) and group(5), by the rules of Docker's `--user`.

use std::collections::BTreeSet;
use std::rc::Rc;

use seedbed_core::devices::disk::Owner;

use crate::host::owners;
use crate::paths::{self, generated};
use crate::process::ProcessTree;
use crate::process::credentials::Credentials;

/// Gives a program that has a user its credentials, its `HOME`, and the owners of its root directory.
pub(super) fn set_up(tree: &mut Rc<ProcessTree>) -> Result<(), String> {
    let tree = Rc::get_mut(tree).expect("no process has started");
    let Some(user) = &tree.program.user else { return Ok(()) };
    let [passwd, groups] = generated::ACCOUNTS.map(|(path, default)| {
        let default = if tree.program.root_directory.is_some() { "" } else { default };
        paths::links::read_off_disk(tree, path).unwrap_or_else(|| default.to_owned())
    });
    let (credentials, home) = look_up(user, &passwd, &groups).map_err(|why| {
        format!("cannot run {} as `{user}`: {why}; give a name from that file, or a number", tree.program.name)
    })?;

    tree.credentials = credentials;
    if !tree.program.env.iter().any(|variable| variable.starts_with("HOME=")) {
        tree.program.env.push(format!("HOME={home}"));
    }
    if let Some(root) = &tree.program.root_directory {
        tree.owners = owners::read(&tree.program.host, root)?;
    }
    Ok(())
}

/// The lines of a database that have `N` fields.
fn records<const N: usize>(text: &str) -> impl Iterator<Item = [&str; N]> {
    text.lines().filter_map(|line| Vec::from_iter(line.split(':')).try_into().ok())
}

/// Returns the credentials and the home directory for `USER[:GROUP]`.
fn look_up<'a>(given: &'a str, passwd: &'a str, groups: &str) -> Result<(Credentials, &'a str), String> {
    let (user, group) = given.split_once(':').unwrap_or((given, ""));
    let user = if user.is_empty() { "0" } else { user };
    let account = records::<7>(passwd).find(|[name, _, id, ..]| [*name, *id].contains(&user));
    // A number needs no account.
    let [name, _, user_id, mut group_id, _, home, _] = account.unwrap_or([user, "", user, "0", "", "/", ""]);

    let mut supplementary = BTreeSet::new();
    if group.is_empty() {
        let joined = records::<4>(groups).filter(|[.., members]| members.split(',').any(|member| member == name));
        supplementary.extend(joined.filter_map(|[_, _, id, _]| id.parse::<u32>().ok()));
    } else {
        group_id = records::<4>(groups).find(|[name, ..]| *name == group).map_or(group, |[_, _, id, _]| id);
    }
    let ids = Owner {
        user: user_id.parse().map_err(|_| format!("its /etc/passwd has no user `{user}`"))?,
        group: group_id.parse().map_err(|_| format!("its /etc/group has no group `{group_id}`"))?,
    };
    supplementary.insert(ids.group);
    Ok((Credentials::new(ids, supplementary.into_iter().collect()), home))
}
