cluster: home
id: 7d1e7a52-3c0b-4f6e-9a41-5b8c2d9e0f13
caCert: |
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
caKey: |
    -----BEGIN PRIVATE KEY-----
    MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgIV33E3x1ErL96CF2
    k28hUsH7zv0NrXLUrNtG8l+75CuhRANCAARFTGgMmZDx1PHfpSr4lmILTfX4Jaoj
    XBHgCHPUTJNyw2/leJ2VKduBDaSn7f6USyoLyDwmu1XYFmqkWsSR9dNE
    -----END PRIVATE KEY-----
password: test-client-password
adminPassword: test-admin-password
chunkserverSecret: test-chunkserver-secret
endpoints:
    - node: n1
      address: 10.5.0.1:9440
    - node: n2
      address: 10.5.0.2:9440
    - node: n3
      address: 10.5.0.3:9440
