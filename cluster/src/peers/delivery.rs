//! Whether a failed gRPC call may have been carried out.

use std::error::Error;

use tonic::{Code, ConnectError, Status};

/// False if the connection could not be opened or the server refused the call. True if the call timed out, or the
/// connection broke before the reply arrived.
pub fn may_have_taken_effect(status: &Status) -> bool {
    // A status that the server sent has no source.
    let Some(source) = status.source() else {
        return matches!(
            status.code(),
            Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
        );
    };
    let mut causes = std::iter::successors(Some(source), |cause| (*cause).source());
    !causes.any(<dyn Error>::is::<ConnectError>)
}

#[cfg(test)]
mod tests {
    use base::credentials::Credentials;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpSocket;

    use super::*;
    use crate::peers::PeerChannel;
    use crate::proto::IdentifyRequest;
    use crate::proto::peer_client::PeerClient;

    #[tokio::test]
    async fn only_a_call_that_was_sent_and_got_no_reply_is_in_doubt() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        let call = async || {
            let channel = PeerChannel::connect(&address, &Credentials::default()).unwrap();
            let request = IdentifyRequest {
                name: "marker".to_owned(),
                ..IdentifyRequest::default()
            };
            PeerClient::new(channel)
                .identify(request)
                .await
                .unwrap_err()
        };
        assert!(!may_have_taken_effect(&call().await));

        let listener = socket.listen(1).unwrap();
        let read_and_close = async {
            let (mut stream, mut received) = (listener.accept().await.unwrap().0, Vec::new());
            while !received.windows(6).any(|bytes| bytes == b"marker") {
                assert!(stream.read_buf(&mut received).await.unwrap() > 0);
            }
        };
        assert!(may_have_taken_effect(
            &tokio::join!(call(), read_and_close).0
        ));
        assert!(!may_have_taken_effect(&Status::unavailable("no leader")));
        assert!(may_have_taken_effect(&Status::deadline_exceeded(
            "not confirmed"
        )));
    }
}
