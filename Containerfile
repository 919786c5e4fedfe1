# Quorate with Debian's engines. `make image` builds it; its context holds the Debian package as quorate.deb.
#
#   docker run -p 127.0.0.1:4566:4566 -p 127.0.0.1:15432-15463:15432-15463 -e QUORATE_TEST=1 quorate:VERSION
#   docker run --name quorate --network host --stop-timeout 150 --volume quorate:/var/lib/quorate quorate:VERSION
#
# RDS, DynamoDB and ElastiCache work with a container's default capabilities. Other features need these options:
#
#   Aurora:             --device /dev/fuse --cap-add SYS_ADMIN
#   added engines:      --cap-add SYS_ADMIN
#   floating addresses: --device /dev/net/tun --cap-add NET_ADMIN --cap-add NET_RAW, with --network host
#   security groups:    --cap-add NET_ADMIN, for engines' own ports
#   direct connections: --cap-add SYS_ADMIN --cap-add NET_ADMIN --cap-add SYS_PTRACE
#
# On a host with AppArmor, mounts also need --security-opt apparmor=unconfined.
# Added engines call pivot_root, which Docker's default seccomp filter refuses: --security-opt seccomp=unconfined.
ARG BASE=debian:bookworm
FROM ${BASE}

# The engines are named, as the recommendations of their own packages would come with Quorate's.
RUN --mount=type=bind,source=quorate.deb,target=/tmp/quorate.deb \
    apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends /tmp/quorate.deb tini \
        $(dpkg-deb --field /tmp/quorate.deb Recommends | tr -d ,) && \
    apt-get clean && \
    rm -rf /var/lib/apt/lists/* /etc/ssl/private/ssl-cert-snakeoil.key && \
    install -d -m 711 /var/lib/quorate

VOLUME /var/lib/quorate
# With a network of its own it listens on all addresses, and with the host's on loopback.
ENV QUORATE_PUBLISH=auto
EXPOSE 4566 15432-15463
HEALTHCHECK --interval=2s --start-period=5m CMD ["quorate", "health"]
# The processes of a killed zone lose their parent, and tini reaps them.
ENTRYPOINT ["tini", "-s", "--", "quorate"]
CMD ["up", "--config", "/etc/quorate/config.toml"]
