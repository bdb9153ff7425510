# In this folder, on Linux:
#   cargo install --locked --all-features --path .. --root .
#   cargo install --locked --root . {{install-ctl}}
#   docker build --tag shop:1 .
# The second command is optional. It provides `regatta-ctl attach` inside a container.
# The base needs bash, and a C library that is as new as that of the machine that has built bin/shop.
ARG BASE=debian:stable-slim
FROM $BASE

# For PostgreSQL's certificate, and for your own requests over HTTPS.
RUN [ -e /etc/ssl/certs/ca-certificates.crt ] || \
    (apt-get update && apt-get install --yes --no-install-recommends ca-certificates && rm -r /var/lib/apt/lists)

COPY bin/ /usr/local/bin/
USER 65532:65532

# TCP is for networks without UDP, and for `kubectl port-forward` and `ssh -L`.
ENV LISTEN=0.0.0.0:3000 REGATTA_ADDRESS=0.0.0.0:4370 REGATTA_TCP=fallback REGATTA_HTTP=0.0.0.0:9370
EXPOSE 3000 4370/udp 4370/tcp 9370
# `/ready` succeeds once the API's port is open, and while the node reaches the others.
HEALTHCHECK --interval=2s --start-period=30s \
    CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9370 && printf 'GET /ready HTTP/1.1\\r\\n\\r\\n' >&3 && read -r _ code _ <&3 && [ $code = 200 ]"]

# Without a shell in between, so that the node gets SIGTERM.
ENTRYPOINT ["shop"]
