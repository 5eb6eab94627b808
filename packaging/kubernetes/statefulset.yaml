# A cluster of three nodes. Set the image (packaging/container), make the key, and apply this file:
#
#   kubectl create secret generic aloft-key --from-literal=key="$(openssl rand -hex 32)"
#   kubectl apply -f statefulset.yaml
#
# docs/operating/OPERATING.md says how to scale it and how to encrypt its links.

# The seeds: all pods, ready or not, because none is ready before they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: aloft-seeds
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: aloft
  ports:
    - name: links
      port: 7000
---
# For clients of sessions: the pods that are ready. Clients resolve the name to all of them.
apiVersion: v1
kind: Service
metadata:
  name: aloft
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: aloft
  ports:
    - name: sessions
      port: 7100
    - name: metrics
      port: 9464
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: aloft
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: aloft
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: aloft
spec:
  serviceName: aloft-seeds
  replicas: 3
  # A pod is ready only with a majority, so none may wait for another one to start.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: aloft
  template:
    metadata:
      labels:
        app.kubernetes.io/name: aloft
    spec:
      automountServiceAccountToken: false
      # Variables of services could be taken for options, which begin with ALOFT_NODE_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a machine that takes no pods, such as the control plane, counts as empty.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: aloft
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: aloft
      containers:
        - name: node
          image: registry.example/aloft:latest
          command:
            - aloft-node
            - run
            - --name=$(POD_NAME)
            - --data=/var/lib/aloft/data
            - --key-file=/etc/aloft/key
            - --listen=$(POD_IP):7000
            # All addresses, because `kubectl port-forward` dials the pod's loopback.
            - --session-listen=0.0.0.0:7100
            - --metrics-listen=0.0.0.0:9464
            - --seeds=aloft-seeds:7000
            # More than half of the replicas.
            - --expect=3
            - --join-within=10m
            # Nodes and clients are authenticated, but nothing is encrypted.
            - --plaintext-off-loopback
            - --log=json
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # Also for `kubectl exec aloft-0 -- aloft-node members`.
            - name: ALOFT_NODE_CONTROL
              value: /run/aloft/control.sock
          ports:
            - name: links
              containerPort: 7000
            - name: sessions
              containerPort: 7100
            - name: metrics
              containerPort: 9464
          livenessProbe:
            httpGet:
              path: /health
              port: 9464
            periodSeconds: 10
            timeoutSeconds: 6
          readinessProbe:
            httpGet:
              path: /ready
              port: 9464
            periodSeconds: 2
            timeoutSeconds: 2
          # No limit of processor time: a throttled node is silent, and is taken for dead.
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/aloft
            - name: key
              mountPath: /etc/aloft
              readOnly: true
            - name: run
              mountPath: /run/aloft
      volumes:
        - name: key
          secret:
            secretName: aloft-key
            defaultMode: 0440
        - name: run
          emptyDir:
            medium: Memory
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
