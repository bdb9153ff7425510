//! The key-value service on actix-web, which starts a thread that accepts connections, and a runtime for each worker.

use std::net::SocketAddr;
use std::path::Path;

use actix_web::web::{self, Bytes, Data};
use actix_web::{App, HttpResponse, HttpServer};

use crate::files::Files;

#[actix_web::main]
pub async fn run(address: SocketAddr, folder: &Path) -> anyhow::Result<()> {
    let files = Data::new(Files::open(folder)?);
    let server = HttpServer::new(move || {
        App::new()
            .app_data(files.clone())
            .route("/keys/{key}", web::get().to(read))
            .route("/keys/{key}", web::put().to(write))
    });

    server.bind(address)?.run().await?;
    Ok(())
}

async fn read(files: Data<Files>, key: web::Path<String>) -> actix_web::Result<HttpResponse> {
    match web::block(move || files.get(&key)).await?? {
        Some(value) => Ok(HttpResponse::Ok().body(value)),
        None => Ok(HttpResponse::NotFound().finish()),
    }
}

async fn write(files: Data<Files>, key: web::Path<String>, value: Bytes) -> actix_web::Result<HttpResponse> {
    web::block(move || files.put(&key, &value)).await??;
    Ok(HttpResponse::NoContent().finish())
}
