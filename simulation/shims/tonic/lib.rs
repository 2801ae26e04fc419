//! tonic, with clients that connect through simulated sockets. An item defined here hides the real one.

pub use tonic::*;

/// Clients and servers.
pub mod transport {
    use std::time::Duration;

    use hyper_util::rt::TokioIo;
    use simulated_tokio::net::TcpStream;
    use tonic::codegen::StdError;
    pub use tonic::transport::*;

    /// Wraps the real endpoint, whose default connector would open real sockets.
    pub struct Endpoint(tonic::transport::Endpoint);

    macro_rules! forward_options {
        ($($name:ident: $type:ty),*) => {$(
            /// Sets the option of the same name.
            pub fn $name(self, value: $type) -> Self {
                Self(self.0.$name(value))
            }
        )*};
    }

    impl Endpoint {
        forward_options!(
            connect_timeout: Duration,
            http2_keep_alive_interval: Duration,
            http2_max_header_list_size: u32,
            initial_connection_window_size: u32,
            initial_stream_window_size: u32,
            keep_alive_timeout: Duration,
            keep_alive_while_idle: bool,
            max_frame_size: u32,
            tcp_nodelay: bool
        );

        /// Converts a destination, as generated clients do.
        pub fn new(destination: impl TryInto<Self, Error: Into<StdError>>) -> Result<Self, Error> {
            let endpoint = destination.try_into().map_err(Into::into);
            Ok(endpoint.expect("only an endpoint converts to an endpoint"))
        }

        /// Parses a constant URI.
        pub fn from_static(uri: &'static str) -> Self {
            Self(tonic::transport::Endpoint::from_static(uri))
        }

        /// Parses a URI.
        pub fn from_shared(uri: String) -> Result<Self, Error> {
            tonic::transport::Endpoint::from_shared(uri).map(Self)
        }

        /// Connects at once.
        pub async fn connect(&self) -> Result<Channel, Error> {
            self.0.connect_with_connector(tower::service_fn(open)).await
        }

        /// Creates a channel that connects on first use.
        pub fn connect_lazy(&self) -> Channel {
            self.0.connect_with_connector_lazy(tower::service_fn(open))
        }
    }

    impl std::ops::Deref for Endpoint {
        type Target = tonic::transport::Endpoint;

        fn deref(&self) -> &Self::Target {
            &self.0
        }
    }

    async fn open(uri: Uri) -> std::io::Result<TokioIo<TcpStream>> {
        let authority = uri.authority().expect("a peer's URI has a host");
        TcpStream::connect(authority.as_str())
            .await
            .map(TokioIo::new)
    }
}
