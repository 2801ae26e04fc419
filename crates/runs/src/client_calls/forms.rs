//! Routes a client's answer to a form to the node whose call waits for it.

use std::collections::HashMap;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::AnswerForm;
use cluster::proto::forward_request::Call;
use tokio::sync::oneshot;

use super::{CallOwner, ClientCalls, Locator, lock};

pub(super) type FormTable = HashMap<(CallOwner, Locator), oneshot::Sender<Vec<u8>>>;

/// A form that accepts one answer until it is dropped.
pub struct OpenForm {
    calls: ClientCalls,
    key: (CallOwner, Locator),
    answer: oneshot::Receiver<Vec<u8>>,
}

impl OpenForm {
    /// Where any node finds the form.
    pub fn locator(&self) -> Locator {
        self.key.1
    }

    /// Waits for the client's JSON-RPC response.
    pub async fn answer(mut self) -> Option<Vec<u8>> {
        (&mut self.answer).await.ok()
    }
}

impl Drop for OpenForm {
    fn drop(&mut self) {
        lock(&self.calls.inner.forms).remove(&self.key);
    }
}

impl ClientCalls {
    /// Expects an answer from `owner`.
    pub fn open_form(&self, owner: CallOwner) -> OpenForm {
        let key = (owner, self.new_locator());
        let (sender, answer) = oneshot::channel();
        lock(&self.inner.forms).insert(key.clone(), sender);
        OpenForm {
            calls: self.clone(),
            key,
            answer,
        }
    }

    /// Passes an answer to the form's node. Returns false if that node cannot be reached.
    #[boxed]
    pub async fn answer_form(
        &self,
        owner: CallOwner,
        locator: Locator,
        response_json: Vec<u8>,
    ) -> bool {
        if locator.node == self.node() {
            self.answer_local_form(owner, locator, response_json);
            return true;
        }
        let request = AnswerForm {
            caller: Some(owner),
            locator: locator.to_string(),
            response_json,
        };
        self.forward(locator.node, Call::AnswerForm(request), Duration::ZERO)
            .await
            .is_some()
    }

    /// Answers a form of this node. Has no effect on a form that is closed or is another caller's.
    pub fn answer_local_form(&self, owner: CallOwner, locator: Locator, response_json: Vec<u8>) {
        if let Some(sender) = lock(&self.inner.forms).remove(&(owner, locator)) {
            // This fails only if the call has just ended.
            let _ = sender.send(response_json);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::owner;
    use super::*;

    #[tokio::test]
    async fn the_first_answer_of_the_caller_counts() {
        let calls = ClientCalls::default();
        let form = calls.open_form(owner("ada"));
        for (name, answer) in [("bob", "forged"), ("ada", "first"), ("ada", "second")] {
            assert!(
                calls
                    .answer_form(owner(name), form.locator(), answer.into())
                    .await
            );
        }
        assert_eq!(form.answer().await.unwrap(), b"first");
    }
}
