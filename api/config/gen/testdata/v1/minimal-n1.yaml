# n1 of cluster home. This file holds keys: whoever has it can be this node.

# On the image: antlerctl flash IMAGE DISK --node-config n1.yaml
# or put it as antler.yaml on the partition ANTLER of a card that has the image.
# On other systems: /etc/antler/config.yaml
version: 1
# The same on every node: change it in the cluster file, and make all files again.
cluster:
    name: home
    id: 7d1e7a52-3c0b-4f6e-9a41-5b8c2d9e0f13
    nodes:
        - name: n1
          address: 10.5.0.1
          roles:
            - metadata
            - chunkserver
            - metalogger
            - client
        - name: n2
          address: 10.5.0.2
          roles:
            - metadata
            - chunkserver
            - metalogger
            - client
        - name: n3
          address: 10.5.0.3
          roles:
            - witness
            - chunkserver
            - metalogger
            - client
    floating:
        - 10.5.0.250/24
    networks:
        - 10.5.0.0/24
    storage:
        copies: 2
        trashTime: 86400
        durability: safe
    password: test-client-password
    adminPassword: test-admin-password
    chunkserverSecret: test-chunkserver-secret
# This node's own: its disks, by a path that stays the same, and its network.
node:
    name: n1
    replica:
        device: /dev/vdb
    chunks:
        - device: /dev/vdc
# Who this node is. Certificates expire: make the files again to renew them.
pki:
    ca: |
        -----BEGIN CERTIFICATE-----
        MIIBlzCCAT2gAwIBAgIQJS+kccuQ6dG1AABA+IP1ozAKBggqhkjOPQQDAjAqMRIw
        EAYDVQQKEwlhbnRsZXI6Y2ExFDASBgNVBAMTC2FudGxlciBob21lMB4XDTI1MDEw
        MTAwMDAwMFoXDTM2MDIyNzEyMDAwMFowKjESMBAGA1UEChMJYW50bGVyOmNhMRQw
        EgYDVQQDEwthbnRsZXIgaG9tZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABEVM
        aAyZkPHU8d+lKviWYgtN9fglqiNcEeAIc9RMk3LDb+V4nZUp24ENpKft/pRLKgvI
        PCa7VdgWaqRaxJH100SjRTBDMA4GA1UdDwEB/wQEAwIBBjASBgNVHRMBAf8ECDAG
        AQH/AgEAMB0GA1UdDgQWBBS3ytH07NWg3AKpHNN8BdGSBI4o+zAKBggqhkjOPQQD
        AgNIADBFAiBL0mEjP1LyvDTUcibUbAeHfLjUWHnB811tQWghoLPexQIhAICKc9gI
        uD+dk93YAikAuNTjhrUALDUFUIyQAIgqxwbv
        -----END CERTIFICATE-----
    cert: |
        -----BEGIN CERTIFICATE-----
        MIIB3TCCAYOgAwIBAgIQK7fm+dDcnKh9X+nAxNoCgTAKBggqhkjOPQQDAjAqMRIw
        EAYDVQQKEwlhbnRsZXI6Y2ExFDASBgNVBAMTC2FudGxlciBob21lMB4XDTI1MDEw
        MTAwMDAwMFoXDTMxMDIyODEyMDAwMFowIzEUMBIGA1UEChMLYW50bGVyOm5vZGUx
        CzAJBgNVBAMTAm4xMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAETvQ422yJ8oSL
        +isqwYP5hm3wTTVhHN9xpWROMqHD07/aAujRrbt7guilVUBs/pAkdayms9Jyhimo
        WD3cKcB+sKOBkTCBjjAOBgNVHQ8BAf8EBAMCB4AwHQYDVR0lBBYwFAYIKwYBBQUH
        AwEGCCsGAQUFBwMCMB8GA1UdIwQYMBaAFLfK0fTs1aDcAqkc03wF0ZIEjij7MDwG
        A1UdEQQ1MDOCAm4xgglsb2NhbGhvc3SHBH8AAAGHEAAAAAAAAAAAAAAAAAAAAAGH
        BAoFAAGHBAoFAPowCgYIKoZIzj0EAwIDSAAwRQIgDGhktMUnGXoi7gf2RczJtRbt
        pugd/6F/Sb81/ezpiXUCIQCcmy2MXF6gpXYr4AAHpahtCuHQ7ZWT2s5s1AvIKSnS
        LA==
        -----END CERTIFICATE-----
    key: |
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgRnyKXTUT22K7chWO
        5UQpK1mhlJidbdwM8+DhOSq6t0KhRANCAARO9DjbbInyhIv6KyrBg/mGbfBNNWEc
        33GlZE4yocPTv9oC6NGtu3uC6KVVQGz+kCR1rKaz0nKGKahYPdwpwH6w
        -----END PRIVATE KEY-----
