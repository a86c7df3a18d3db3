package cloud_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"
)

func TestAWSKeysAreUsedUntilTheyExpireIfTheirSourceFails(t *testing.T) {
	for _, left := range []time.Duration{59 * time.Second, -time.Second} {
		var asked atomic.Bool
		server := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if asked.Swap(true) {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			fmt.Fprintf(w, `{"AccessKeyId":"first","SecretAccessKey":"s","Expiration":%q}`, time.Now().Add(left).Format(time.RFC3339))
		})
		store := open(t, options(t, "s3://b?endpoint="+server, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+server))
		wantAuthorization(t, store, "Credential=first/")
		if left > 0 {
			wantAuthorization(t, store, "Credential=first/")
		} else {
			wantError(t, put(t, store, "key", nil), "no credentials from the container's role")
		}
	}
}

func TestAWSProfileThatLosesItsKeysGetsNoOtherIdentity(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("unexpected request for %s", r.URL)
		w.WriteHeader(http.StatusForbidden)
	})
	name := file(t, "[default]\naws_access_key_id=id\naws_secret_access_key=s")
	store := open(t, options(t, "s3://b?endpoint="+server, "AWS_SHARED_CREDENTIALS_FILE="+name, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+server+"/role"))
	must(t, os.WriteFile(name, []byte("[default]\n"), 0o600))
	wantError(t, put(t, store, "key", nil), "no credentials from the AWS profile default")
}

func googleUser(server string) string {
	return fmt.Sprintf(`gcs.credentials.json={"type":"authorized_user","client_id":"id","refresh_token":"hush-refresh","token_uri":"%s/token"}`, server)
}

func TestGoogleTokenIsRequestedAgain(t *testing.T) {
	var requests atomic.Int32
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if requests.Add(1) < 4 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, `{"access_token":"late","expires_in":3600}`)
	})
	wantAuthorization(t, open(t, options(t, "gs://b?endpoint="+server, googleUser(server))), "Bearer late")
}

func TestCallThatWaitsForAGoogleTokenKeepsItsDeadline(t *testing.T) {
	asked, ended := make(chan bool, 10), make(chan bool)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked <- true
		<-ended
	})
	o := options(t, "gs://b?endpoint="+server, googleUser(server))
	o.Timeout = time.Hour
	store := open(t, o)
	first, stop := context.WithCancel(context.Background())
	t.Cleanup(stop)
	go store.Size(first, "first")
	<-asked
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := store.Size(ctx, "second"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Size = %v", err)
	}
	close(ended)
}
