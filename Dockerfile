# Builds the container image from source: docker build -t localhost/walrus .
# The reproducible image of a release has the same configuration, in packaging/release/Containerfile.
FROM denoland/deno:bin-2.9.11 AS deno

FROM debian:12-slim AS base
# Health checks use wget.
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates wget \
  && rm -r /var/lib/apt/lists/*

FROM base AS build
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev liburing-dev openssl
COPY --from=deno /deno /usr/local/bin/deno
WORKDIR /source
COPY . .
RUN deno run -A packaging/docker_stage.ts

FROM base
RUN groupadd --gid 65532 walrus \
  && useradd --uid 65532 --gid walrus --no-log-init --home-dir /var/lib/walrus walrus \
  && install -d -o walrus -g 0 -m 0770 /var/lib/walrus
COPY --from=build /usr/lib/walrus /usr/lib/walrus
COPY --from=build /usr/bin/walrus /usr/bin/walrus
LABEL org.opencontainers.image.title=Walrus
# Trust /etc/ssl/certs, which an operator can replace, instead of the runtime's built-in certificates.
ENV DENO_TLS_CA_STORE=system
# The default data directory. A flag in CMD would be lost with any other argument.
ENV WALRUS_IMAGE_VOLUME=/var/lib/walrus
USER 65532:65532
VOLUME /var/lib/walrus
EXPOSE 8080 6000
STOPSIGNAL SIGTERM
ENTRYPOINT ["walrus"]
CMD ["serve"]
