//! A node that was killed counts as a voter for a day. This server lets an operator say that it will not come back.

use regatta::{ClusterNode, Context, ExitReason, Next, ReplyTo, Server};

/// Makes the cluster forget the node that a call names.
pub struct Forget {
    node: ClusterNode,
}

impl Server for Forget {
    type Args = ClusterNode;
    type Call = String;
    type Reply = Result<(), String>;
    type Cast = ();

    async fn init(node: ClusterNode, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self { node })
    }

    async fn call(&mut self, name: String, operator: ReplyTo<Self>, _: &mut Context) -> Next {
        operator.reply(self.node.forget(&name).map_err(|error| error.to_string()));
        Next::Continue
    }
}
