# A Walrus node. Only the base image is downloaded. To build it, run one of these:
#   docker build -t walrus .                                     in the extracted archive
#   docker build -t walrus -f packaging/files/Dockerfile dist    in the repository, after `deno task compile`
FROM debian:12-slim
COPY walrus /usr/local/bin/walrus
RUN install -d -o 65532 -g 65532 -m 0700 /var/lib/walrus
USER 65532:65532
# Extract the executable into /var/tmp at build time, so that a container writes only to its data volume.
RUN ["walrus", "version"]
VOLUME /var/lib/walrus
EXPOSE 8080 6000
STOPSIGNAL SIGTERM
# The image has no curl. This check doesn't support TLS. For nodes with TLS, use `walrus cli --tls-ca <path> metrics`.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s \
  CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8080 && printf 'GET /ready HTTP/1.0\\r\\n\\r\\n' >&3 && head -1 <&3 | grep -q ' 200 '"]
ENTRYPOINT ["walrus"]
CMD ["serve", "--node-id", "1", "--data-dir", "/var/lib/walrus", "--client-host", "0.0.0.0"]
