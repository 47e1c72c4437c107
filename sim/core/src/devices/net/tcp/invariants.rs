//! What holds for a stack between any two of its calls.

use super::socket::{Owner, Socket, State};
use super::{Stack, pair};

impl Stack {
    /// Checks each socket, and that the tables agree with the sockets.
    pub(crate) fn assert_invariants(&self) {
        let socket = |id| self.sockets.get(id).expect("a table refers to a socket that is gone");
        for (&addresses, &id) in &self.connections {
            let connected = socket(id);
            assert_eq!(addresses, pair(connected.local, connected.remote), "a connection has other addresses");
            assert!(!matches!(connected.state, State::Closed | State::Listen), "a connection has ended");
        }
        for &id in &self.bound {
            assert_ne!(socket(id).local.port(), 0, "a bound socket has no port");
        }
        for (_, each) in self.sockets.iter() {
            each.assert_invariants();
            if let Owner::Handshake(listener) = each.owner {
                assert!(socket(listener).is_listening(), "a handshake has outlived its listener");
            }
            for &id in &each.accept_queue {
                assert!(matches!(socket(id).owner, Owner::AcceptQueue), "a queued connection has another owner");
            }
        }
    }
}

impl Socket {
    fn assert_invariants(&self) {
        let state = self.state;
        match self.owner {
            Owner::Handshake(_) => assert_eq!(state, State::SynReceived, "a finished handshake was not queued"),
            Owner::Nobody => assert_ne!(state, State::Closed, "a closed orphan was not freed"),
            Owner::Handle(_) | Owner::AcceptQueue => {}
        }
        assert!(self.is_listening() || self.accept_queue.is_empty(), "a socket in {state:?} has an accept queue");
        if self.is_closed() || self.is_listening() {
            return;
        }
        self.outgoing.assert_invariants();
        self.incoming.assert_invariants();
        let has_received_fin = matches!(state, State::CloseWait | State::LastAck | State::Closing);
        assert_eq!(self.incoming.has_ended, has_received_fin, "the peer's FIN does not fit {state:?}");
        let has_own_fin = matches!(state, State::FinWait1 | State::FinWait2 | State::Closing | State::LastAck);
        assert!(!has_own_fin || self.is_write_shut, "a socket in {state:?} can be written");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HostNumber;
    use crate::base::seed::Draw;
    use crate::devices::net::options::Options;

    #[test]
    #[should_panic(expected = "a closed orphan was not freed")]
    fn a_leaked_socket_breaks_an_invariant() {
        let mut stack = Stack::new(HostNumber(1), Draw(0));
        stack.assert_invariants();
        stack.sockets.insert(Socket::new(Owner::Nobody, Options::default()));
        stack.assert_invariants();
    }
}
