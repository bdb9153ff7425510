# The base needs a shell, and a C library that is as new as that of the machine that has built bin/office.
ARG BASE=debian:stable-slim
FROM $BASE

RUN mkdir /data && chown 65532:65532 /data
COPY bin/office /usr/local/bin/office
USER 65532:65532

ENV REGATTA_ADDRESS=0.0.0.0:4370 REGATTA_HTTP=0.0.0.0:9370
EXPOSE 4370/udp 9370
HEALTHCHECK --interval=2s --start-period=30s CMD ["office", "ready"]

# Without a shell in between, so that the node gets SIGTERM.
ENTRYPOINT ["office"]
CMD ["serve", "/data"]
