# Behaves like the official image `redis`, but needs only Debian's packages.
ARG BASE=debian:bookworm-slim
FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends redis-server && rm -r /var/lib/apt/lists/* \
    && install -d -o redis -g redis /data
VOLUME /data
WORKDIR /data
COPY entrypoint /usr/local/bin/
ENTRYPOINT ["entrypoint"]
EXPOSE 6379
CMD ["redis-server"]
