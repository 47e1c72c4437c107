//! TCP between native nodes. What Linux was measured to do is tested beside the sockets, in `api/net/socket`.

mod api;
mod streams;
mod trace;
