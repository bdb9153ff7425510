ARG BASE=debian:bookworm-slim
FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends gunicorn python3-flask python3-psycopg2 python3-redis \
    && rm -r /var/lib/apt/lists/* && useradd shop
WORKDIR /app
COPY *.py ./
USER shop
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "web:app"]
