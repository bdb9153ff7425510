//! The seller: the one server of the cluster that gives out tickets. If it is lost, another node takes over.

use std::collections::BTreeMap;
use std::time::Duration;

use regatta::cluster::{FencingToken, Quorum};
use regatta::{ClusterNode, Context, ExitReason, Next, ReplyTo, Runtime, Server, ServerRef};
use regatta::{fault_point, sometimes};
use tokio::time::sleep;

use crate::ledger::{Ledger, Replaced, Request, Sale};
use crate::mistake::Mistake;

/// Makes this node one of those that can run the seller. The ledger is on the node `store`.
pub fn stand_by(node: &ClusterNode) {
    let ledger = ServerRef::<Ledger>::on("store", "ledger").expect("the names are valid");
    let args = move |token| (token, ledger.clone());
    node.run_unique_server::<Seller>(SELLER, Quorum::default(), args).expect("the name is valid");
}

/// Buys a ticket and returns its number. It tries until it succeeds, so `order` must be unique to this purchase.
pub async fn buy(runtime: &Runtime, order: u64) -> u64 {
    let seller = ServerRef::<Seller>::global(SELLER).expect("the name is valid");
    loop {
        match runtime.call(&seller, order).await {
            Ok(ticket) => return ticket,
            Err(_) => sleep(RETRY_AFTER).await,
        }
    }
}

/// Gives each order the next ticket, and has the ledger record that.
struct Seller {
    token: u64,
    ledger: ServerRef<Ledger>,
    /// The ticket of each order.
    tickets: BTreeMap<u64, u64>,
    sold: u64,
}

impl Server for Seller {
    type Args = (FencingToken, ServerRef<Ledger>);
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init((token, ledger): Self::Args, context: &mut Context) -> Result<Self, ExitReason> {
        let token = token.raw();
        let sales = loop {
            match context.call(&ledger, Request::TakeOver { token }).await {
                Ok(Ok(sales)) => break sales,
                Ok(Err(Replaced)) => return Err(ExitReason::Shutdown),
                Err(_) => sleep(RETRY_AFTER).await,
            }
        };

        let tickets = sales.iter().map(|sale| (sale.order, sale.ticket)).collect();
        Ok(Self { token, ledger, tickets, sold: sales.len() as u64 })
    }

    async fn call(&mut self, order: u64, buyer: ReplyTo<Self>, context: &mut Context) -> Next {
        let known = self.tickets.get(&order);
        sometimes!(known.is_some(), "an order arrives twice");
        if let Some(ticket) = known.filter(|_| !Mistake::DoubleSale.is_made()) {
            buyer.reply(*ticket);
            return Next::Continue;
        }

        let sale = Sale { order, ticket: self.sold + 1 };
        if !self.record(sale, context).await || fault_point!("the ledger's reply is lost") {
            // Only the ledger knows whether the ticket is sold. The next seller asks it.
            return Next::Stop(ExitReason::Shutdown);
        }

        self.sold = sale.ticket;
        self.tickets.insert(order, sale.ticket);
        buyer.reply(sale.ticket);
        Next::Continue
    }
}

impl Seller {
    /// Whether the ledger has confirmed the sale. If not, it may still record it.
    async fn record(&self, sale: Sale, context: &Context) -> bool {
        let ledger = self.ledger.clone();
        let request = Request::Record { token: self.token, sale };
        if fault_point!("a sale is held up on its way to the ledger") {
            context.runtime().spawn(|courier| async move {
                sleep(2 * LEDGER_TIMEOUT).await;
                let _too_late = courier.call(&ledger, request).await;
            });
            return false;
        }

        matches!(context.call_timeout(&ledger, request, LEDGER_TIMEOUT).await, Ok(Ok(_)))
    }
}

/// The global name of the seller.
const SELLER: &str = "seller";
/// How long a sale waits for the ledger.
const LEDGER_TIMEOUT: Duration = Duration::from_millis(300);
/// The pause before a failed call is repeated.
const RETRY_AFTER: Duration = Duration::from_millis(100);
