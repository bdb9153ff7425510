//! The ledger: a server that keeps every sale on its disk, and listens only to the latest seller.

use std::io;
use std::path::{Path, PathBuf};

use regatta::disk::{DataFile, DataFolder};
use regatta::{Context, ExitReason, Next, ReplyTo, Server, always, sometimes};
use serde::{Deserialize, Serialize};

use crate::mistake::Mistake;

/// Keeps the sales.
#[derive(Debug)]
pub struct Ledger {
    folder: DataFolder,
    log: DataFile,
    sales: Vec<Sale>,
    /// The highest fencing token that it has seen.
    token: u64,
}

/// An order and its ticket.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Sale {
    /// The number that the buyer has chosen for the order.
    pub order: u64,
    /// The number of the ticket, from 1.
    pub ticket: u64,
}

/// What a seller asks, with its fencing token.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Shuts out all earlier sellers. The reply has all sales.
    TakeOver { token: u64 },
    /// Records a sale. The reply is empty.
    Record { token: u64, sale: Sale },
}

/// Another seller has taken over.
#[derive(Debug, Serialize, Deserialize)]
pub struct Replaced;

impl Server for Ledger {
    type Args = PathBuf;
    type Call = Request;
    type Reply = Result<Vec<Sale>, Replaced>;
    type Cast = ();

    async fn init(path: PathBuf, _: &mut Context) -> Result<Self, ExitReason> {
        Self::recover(&path).await.map_err(|error| ExitReason::custom(error.to_string()))
    }

    async fn call(&mut self, request: Request, seller: ReplyTo<Self>, _: &mut Context) -> Next {
        let done = match request {
            Request::TakeOver { token } => self.take_over(token, seller).await,
            Request::Record { token, sale } => self.record(token, sale, seller).await,
        };
        done.map_or_else(|error| Next::Stop(ExitReason::custom(error.to_string())), |()| Next::Continue)
    }
}

impl Ledger {
    async fn recover(path: &Path) -> io::Result<Self> {
        let folder = DataFolder::open(path)?;
        let token = folder.read("token").await?.and_then(|bytes| bytes.try_into().ok());
        let token = token.map_or(0, u64::from_le_bytes);

        let bytes = folder.read("sales").await?.unwrap_or_default();
        let sales: Vec<_> = bytes.chunks_exact(SALE_BYTES).map_while(Sale::decode).collect();
        let intact = sales.len() * SALE_BYTES;
        sometimes!(intact < bytes.len(), "a power cut has torn the last sale");

        let log = folder.file("sales").await?;
        log.truncate(intact as u64).await?;
        log.sync().await?;
        Ok(Self { folder, log, sales, token })
    }

    async fn take_over(&mut self, token: u64, seller: ReplyTo<Self>) -> io::Result<()> {
        if token < self.token {
            seller.reply(Err(Replaced));
            return Ok(());
        }

        self.folder.replace("token", token.to_le_bytes().to_vec()).await?;
        self.token = token;
        seller.reply(Ok(self.sales.clone()));
        Ok(())
    }

    async fn record(&mut self, token: u64, sale: Sale, seller: ReplyTo<Self>) -> io::Result<()> {
        sometimes!(token < self.token, "a sale arrives after its seller was replaced");
        if token < self.token && !Mistake::NoFencing.is_made() {
            seller.reply(Err(Replaced));
            return Ok(());
        }

        let last = self.sales.last().map_or(0, |last| last.ticket);
        always!(sale.ticket > last, "no ticket is recorded twice", "{sale:?} follows ticket {last}");
        self.sales.push(sale);

        self.log.append(sale.encode()).await?;
        if Mistake::EarlyReply.is_made() {
            seller.reply(Ok(Vec::new()));
            return self.log.sync().await;
        }
        self.log.sync().await?;
        seller.reply(Ok(Vec::new()));
        Ok(())
    }
}

impl Sale {
    /// The order, the ticket, and their checksum.
    fn encode(self) -> Vec<u8> {
        let numbers = [self.order, self.ticket].map(u64::to_le_bytes).concat();
        [&numbers[..], &crc32fast::hash(&numbers).to_le_bytes()].concat()
    }

    /// `None` if the checksum is wrong.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let [order, ticket] = bytes.as_chunks().0 else { return None };
        let sale = Self { order: u64::from_le_bytes(*order), ticket: u64::from_le_bytes(*ticket) };
        (sale.encode() == bytes).then_some(sale)
    }
}

/// The size of a sale in the log.
const SALE_BYTES: usize = 20;
