//! Writes the client and server of `service Kv { rpc Session(stream Line) returns (stream Line); }`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    let method = Method::builder().name("session").route_name("Session").codec_path("tonic_prost::ProstCodec");
    let method = method.input_type("crate::Line").client_streaming().output_type("crate::Line").server_streaming();
    Builder::new().compile(&[Service::builder().package("example").name("Kv").method(method.build()).build()]);
}
